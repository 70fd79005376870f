# What templates/_check.tpl knows about values beyond those of values.yaml. Each entry is a regular expression for a path.

# Maps whose keys Kubernetes defines.
open: (.*\.)?(podSecurityContext|containerSecurityContext|updateStrategy|podAnnotations)

# Values of Bitnami's charts that nobody misses, with the reason. The notes of the release name them.
needless:
  (metrics|sentinel|kubectl)\.image(\..*)?|kubectl\..*: one image has all programs
  metrics\.(.*Probe|resources|resourcesPreset|containerSecurityContext|redisTargetHost)(\..*)?: the servers serve their metrics themselves
  metrics\.(service\.externalTrafficPolicy|serviceMonitor\.port): the metrics have one port inside the cluster
  sentinel\.(getMasterTimeout|automateClusterRecovery|redisShutdownWaitFailover|replicaSyncCheck): pods always wait for the Sentinels, hand over, and are ready when in step
  sentinel\.(enableServiceLinks|persistentVolumeClaimRetentionPolicy\..*): the values under replica count for the whole pod
  nameResolution(Threshold|Timeout)|useHostnames: pods know each other by their names, which are looked up again and again
  (configmap|secret)ChecksumAnnotations: pods always restart when their configuration or their password changes
  rbac\.create: no pod talks to Kubernetes
  cluster\.update\..*|updateJob\.(helmHook|podAntiAffinityPreset): the jobs find out by themselves what has changed
  tls\.dhParamsFilename: keys are exchanged with elliptic curves
  image\.debug: there are no scripts to debug
  redis\.startupProbe\.path: the probe asks the server
  (master|replica|sentinel)\.persistence\.labels\..*: claims have the labels of the selector only, as in Bitnami's chart

# Values of Bitnami's charts of which this chart has only one setting.
fixed:
  master.count: 1
  master.kind: StatefulSet
  replica.kind: StatefulSet
  auth.usePasswordFileFromSecret: true
  useHostnames: true

# Values that count only for some kinds of deployments.
only:
  cluster: (cluster|updateJob|redis|podSecurityContext|containerSecurityContext|persistence|persistentVolumeClaimRetentionPolicy|service|pdb)\..*|usePassword|usePasswordFiles|password|existingSecret|existingSecretPasswordKey
  standalone replication sentinel: auth\..*|commonConfiguration|existingConfigmap|sentinel\.enabled
  standalone replication: master\..*
  replication sentinel: replica\..*|emptyMasterWaitSeconds
  replication: replica\.(service|serviceAccount)\..*
  sentinel: sentinel\.[^e].*|sentinel\.extra.*
  standalone replication cluster: replica\.terminationGracePeriodSeconds
