## Install
#skip needs a Kubernetes; make chart-test plays the life of the pods
## Durability and synchronous replication
#skip values of the chart; make chart-test runs a release with this directive
## Restart all pods
#skip needs a Kubernetes; make chart-test plays the life of the pods
## Scale up and down
#skip needs a Kubernetes; make chart-test plays the life of the pods
## Change the architecture
#skip needs a Kubernetes; make chart-test runs these commands
## From Bitnami's charts
#skip needs a Kubernetes; make chart-test plays the life of the pods
## From other charts and operators
#skip needs a Kubernetes; make chart-test plays the life of the pods
