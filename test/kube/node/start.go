package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const (
	etc        = "/run/kubernetes/" // configuration files, certificates, and the data of etcd
	kubeconfig = etc + "kubeconfig"
	server     = "https://" + Address + ":6443"
	certFile   = etc + "tls.crt" // one self-signed certificate is the CA, and that of servers and clients
	keyFile    = etc + "tls.key"

	startMax = 10 * time.Minute // only ends a start that hangs
)

// files returns the configuration files by their names. The kubelet and containerd run in their rootless modes.
func files(token string) map[string]string {
	return map[string]string{
		"tokens": token + ",admin,admin,system:masters\n",
		"kubeconfig": `{"apiVersion": "v1", "kind": "Config", "current-context": "test",
			"clusters": [{"name": "test", "cluster": {"server": "` + server + `", "certificate-authority": "` + certFile + `"}}],
			"users": [{"name": "test", "user": {"token": "` + token + `"}}],
			"contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}`,
		"kubelet.json": `{"apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
			"featureGates": {"KubeletInUserNamespace": true, "KubeletCrashLoopBackOffMax": true},
			"crashLoopBackOff": {"maxContainerRestartPeriod": "2s"}, "syncFrequency": "15s",
			"address": "` + Address + `", "authentication": {"x509": {"clientCAFile": "` + certFile + `"}}, "authorization": {"mode": "AlwaysAllow"},
			"containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock", "volumePluginDir": "/var/lib/kubelet/volume-plugins",
			"clusterDNS": ["` + Address + `"], "clusterDomain": "cluster.local", "resolvConf": "",
			"cgroupsPerQOS": false, "enforceNodeAllocatable": [], "failSwapOn": false, "oomScoreAdj": 0, "makeIPTablesUtilChains": false,
			"imageGCHighThresholdPercent": 100,
			"evictionHard": {"memory.available": "0%", "nodefs.available": "0%", "imagefs.available": "0%"}}`,
		"containerd.toml": `version = 2
			[plugins."io.containerd.internal.v1.opt"]
			path = "/var/lib/containerd/opt"
			[plugins."io.containerd.grpc.v1.cri"]
			sandbox_image = "` + RedisImage + `"
			disable_cgroup = true
			disable_apparmor = true
			disable_hugetlb_controller = true
			restrict_oom_score_adj = true
			netns_mounts_under_state_dir = true
			[plugins."io.containerd.grpc.v1.cri".cni]
			bin_dir = "` + tool("debian/usr/lib/cni") + `"
			conf_dir = "` + etc + `"`,
		// host-local hands the addresses out in turn, so every pod gets one that no pod had before.
		"00-pods.conflist": `{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "bridge", "bridge": "pods", "hairpinMode": true,
			"ipam": {"type": "host-local", "subnet": "10.1.0.0/16", "routes": [{"dst": "0.0.0.0/0", "gw": "` + Address + `"}]}}]}`,
		"Corefile": "cluster.local {\n bind " + Address + "\n kubernetes {\n  kubeconfig " + kubeconfig + " test\n }\n}\n" +
			". {\n bind " + Address + "\n template ANY ANY {\n  rcode NXDOMAIN\n }\n}\n",
	}
}

// Command lines. The first group needs no API server.
var (
	firstDaemons = []string{
		"etcd --data-dir " + etc + "etcd",
		"containerd --config " + etc + "containerd.toml",
		// The two disabled features need a newer etcd than 3.4.
		"kube-apiserver --etcd-servers http://127.0.0.1:2379 --feature-gates SizeBasedListCostEstimate=false,WatchList=false,MutatingAdmissionPolicy=true" +
			" --runtime-config admissionregistration.k8s.io/v1beta1=true" +
			" --bind-address " + Address + " --advertise-address " + Address + " --service-cluster-ip-range 10.2.0.0/16" +
			" --tls-cert-file " + certFile + " --tls-private-key-file " + keyFile + " --token-auth-file " + etc + "tokens --authorization-mode RBAC" +
			" --service-account-issuer " + server + " --service-account-key-file " + certFile + " --service-account-signing-key-file " + keyFile +
			" --kubelet-client-certificate " + certFile + " --kubelet-client-key " + keyFile + " --kubelet-preferred-address-types InternalIP --allow-privileged",
	}
	laterDaemons = []string{
		"kube-controller-manager --kubeconfig " + kubeconfig + " --leader-elect=false --secure-port 0 --root-ca-file " + certFile +
			" --flex-volume-plugin-dir /var/lib/kubelet/volume-plugins --pvclaimbinder-sync-period 5s",
		"kube-scheduler --kubeconfig " + kubeconfig + " --leader-elect=false --secure-port 0",
		"kubelet --kubeconfig " + kubeconfig + " --config " + etc + "kubelet.json --node-ip " + Address,
		"kube-proxy --kubeconfig " + kubeconfig + " --proxy-mode nftables --oom-score-adj 0" +
			" --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 --conntrack-tcp-timeout-close-wait 0",
		"coredns -conf " + etc + "Corefile",
	}
)

// Start starts Kubernetes at its first call, and returns when the node can run pods.
func Start() (*API, error) { return startOnce() }

var startOnce = sync.OnceValues(func() (*API, error) {
	if os.Getenv(insideVariable) == "" {
		return nil, errors.New("the node starts only in the namespaces of node.Main")
	}
	token := rand.Text()
	if err := os.Mkdir(etc, 0o700); err != nil {
		return nil, err
	}
	if _, err := Run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=test",
		"-addext", "subjectAltName=IP:"+Address+",IP:10.2.0.1", "-keyout", keyFile, "-out", certFile); err != nil {
		return nil, err
	}
	for name, text := range files(token) {
		if err := os.WriteFile(etc+name, []byte(text), 0o600); err != nil {
			return nil, err
		}
	}
	api, err := newAPI(token)
	if err != nil {
		return nil, err
	}
	d := &daemons{ended: make(chan error, len(firstDaemons)+len(laterDaemons)), deadline: time.After(startMax)}
	d.start(firstDaemons)
	d.await(func() error { _, err := Run("ctr", "version"); return err })
	if d.err == nil {
		d.err = importImages()
	}
	d.await(func() error { return api.Do(http.MethodGet, "/readyz", nil, nil) })
	d.start(laterDaemons)
	if d.err == nil {
		d.err = api.lowerCPURequests()
	}
	d.await(api.nodeReady)
	d.await(api.requestsAreLowered)
	return api, d.err
})

// daemons starts the programs of Kubernetes. After an error its methods do nothing.
type daemons struct {
	ended    chan error // gets an error for each program that exits
	deadline <-chan time.Time
	err      error
}

func (d *daemons) start(lines []string) {
	for _, line := range lines {
		if d.err == nil {
			d.err = d.startOne(strings.Fields(line))
		}
	}
}

func (d *daemons) startOne(words []string) error {
	log, err := os.Create("/var/log/" + words[0] + ".log")
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(words[0], words[1:]...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		err := cmd.Wait()
		text, _ := os.ReadFile(log.Name()) // the exit is reported without the log, too
		d.ended <- fmt.Errorf("%s has exited: %v\n%s", words[0], err, text[max(0, len(text)-4000):])
	}()
	return nil
}

// await returns when check succeeds, or when a program has exited.
func (d *daemons) await(check func() error) {
	for d.err == nil {
		err := check()
		if err == nil {
			return
		}
		select {
		case d.err = <-d.ended:
		case <-d.deadline:
			d.err = fmt.Errorf("the node has not started within %v: %w", startMax, err)
		case <-time.After(time.Second):
		}
	}
}
