# What templates/_check.tpl knows about values beyond those of values.yaml. Each entry is a regular expression for a path.

# Maps whose keys Kubernetes defines.
open: (.*\.)?(podSecurityContext|containerSecurityContext|updateStrategy|podAnnotations)|hookJobs\.resources

# Maps whose other values do not matter unless "enabled" is true.
switches: diagnosticMode|volumePermissions|sysctl|sysctlImage|metrics\.podMonitor|replica\.autoscaling|.*\.external(Master|Access)

# Values of Bitnami's charts that nobody misses, with the reason. The notes of the release name them.
needless:
  (metrics|sentinel|kubectl|volumePermissions)\.image(\..*)?|kubectl\..*: one image has all programs
  metrics\.(.*Probe|resources|resourcesPreset|containerSecurityContext|redisTargetHost|command|extra[A-Za-z]*|priorityClassName)(\..*)?: the servers serve their metrics themselves
  metrics\.(service\.(externalTrafficPolicy|ports\.appProtocol)|(service|pod)Monitor\.(port|selector\..*|tlsConfig\..*)): the monitors find the ports of the metrics, which have no TLS
  volumePermissions\.extraEnvVars: the container only changes the owner of files
  sysctl(\.image|Image)\.pullSecrets: the secrets of image.pullSecrets count for all images
  podSecurityPolicy\..*: Kubernetes has no such policies since version 1.25
  kubeVersion: the chart has the same objects for all versions of Kubernetes
  sentinel\.persistence\.(medium|sizeLimit): a Sentinel without a volume of its own writes to the data volume
  updateJob\.(command|args|extra[A-Za-z]*|initContainers|hostAliases|automountServiceAccountToken|podAffinityPreset|nodeAffinityPreset\..*): the jobs run no scripts, and go where updateJob.affinity and nodeSelector say
  sentinel\.(getMasterTimeout|automateClusterRecovery|redisShutdownWaitFailover|replicaSyncCheck): pods always wait for the Sentinels, hand over, and are ready when in step
  sentinel\.(enableServiceLinks|persistentVolumeClaimRetentionPolicy\..*): the values under replica count for the whole pod
  nameResolution(Threshold|Timeout)|useHostnames: pods know each other by their names, which are looked up again and again
  (configmap|secret)ChecksumAnnotations: pods always restart when their configuration or their password changes
  cluster\.update\..*|updateJob\.(helmHook|podAntiAffinityPreset): the jobs find out by themselves what has changed
  tls\.dhParamsFilename: keys are exchanged with elliptic curves
  image\.debug: there are no scripts to debug
  redis\.startupProbe\.path: the probe asks the server
  (master|replica|sentinel)\.persistence\.labels\..*: claims have the labels of the selector only, as in Bitnami's chart

# Values of Bitnami's charts without which a deployment would lose something that it needs, with the advice.
refused:
  (master|replica|sentinel|redis)\.(command|args): the pods must start by kvorum pod; options go into extraFlags, and scripts into preExecCmds or initContainers
  sentinel\.externalAccess\..*|useExternalDNS\..*: Sentinels announce names inside Kubernetes only; other clients reach the master by sentinel.masterService.type=LoadBalancer
  sentinel\.lifecycleHooks\..*: the Sentinel's container has a hook of its own, by which the master hands over
  redis\.hostNetwork: clients outside of Kubernetes reach the nodes by cluster.externalAccess
  serviceBindings\..*: templates do not know a generated password; put the secret into extraDeploy

# Values of Bitnami's charts of which this chart has only one setting.
fixed:
  master.kind: StatefulSet
  replica.kind: StatefulSet
  auth.usePasswordFileFromSecret: true
  useHostnames: true

# Values that count only for some kinds of deployments.
only:
  cluster: (cluster|updateJob|redis|sysctlImage|podDisruptionBudget|podSecurityContext|containerSecurityContext|persistence|persistentVolumeClaimRetentionPolicy|service|pdb)\..*|usePassword|usePasswordFiles|password|existingSecret|existingSecretPasswordKey
  standalone replication sentinel: (auth|sysctl)\..*|commonConfiguration|existingConfigmap|sentinel\.enabled
  standalone replication: master\..*
  replication sentinel: replica\..*|emptyMasterWaitSeconds
  replication: replica\.(service|serviceAccount|autoscaling)\..*
  sentinel: sentinel\.[^e].*|sentinel\.ex.*|auth\.acl\.sentinel
  standalone replication cluster: replica\.terminationGracePeriodSeconds
