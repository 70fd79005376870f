## Install
#skip needs a Kubernetes; make chart-test plays the life of the pods
## Restart all pods
#skip needs a Kubernetes; make chart-test plays the life of the pods
## More or fewer pods
#skip needs a Kubernetes; make chart-test plays the life of the pods
## Change the architecture
#skip needs a Kubernetes; make chart-test runs these commands
## From Bitnami's charts
#skip needs a Kubernetes; make chart-test plays the life of the pods
## From other charts and operators
#skip needs a Kubernetes; make chart-test plays the life of the pods
