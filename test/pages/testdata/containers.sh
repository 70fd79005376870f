## Build and run
#skip needs a container engine; make image-test starts the image
## Health checks
#skip needs a container engine
