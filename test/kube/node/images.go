package node

import (
	"fmt"
	"os"
	"runtime"
	"strconv"
	"strings"
)

const (
	// RedisImage has this machine's redis-server, redis-cli, bash and a few commands. Its own command sleeps, so it also serves
	// as the sandbox image.
	RedisImage = "docker.io/library/redis-of-debian:test"
	// NextTag is a second tag of kvorum's image, for upgrades.
	NextTag = "next"
)

// importScript gives containerd the images of tools/image.sh, and makes RedisImage in the format of docker save.
const importScript = `
ctr="ctr --namespace k8s.io images"
[ -z "${KVORUM_EARLIER_TREE:-}" ] || tar -C "$KVORUM_EARLIER_TREE/dist/image" -c . | $ctr import -
tar -C "$KVORUM_IMAGE" -c . | $ctr import -
$ctr tag "docker.io/library/kvorum:$KVORUM_IMAGE_TAG" docker.io/library/kvorum:` + NextTag + `

cd "$(mktemp -d)"
mkdir -p root/bin root/tmp
for name in redis-server redis-cli bash sh awk cat cp cut dirname grep head sed sha1sum sleep timeout tr; do
	program=$(type -P $name)
	cp "$program" root/bin/$name
	ldd "$program" | grep -o '/[^ ]*' | xargs cp --parents --dereference --target-directory root
done
tar -C root -cf layer.tar .
echo '{"architecture": "` + runtime.GOARCH + `", "os": "linux", "config": {"Env": ["PATH=/bin"], "Cmd": ["sleep", "infinity"]},
	"rootfs": {"type": "layers", "diff_ids": ["sha256:'$(sha256sum <layer.tar | cut -c-64)'"]}}' >config.json
echo '[{"Config": "config.json", "RepoTags": ["` + RedisImage + `"], "Layers": ["layer.tar"]}]' >manifest.json
tar -c manifest.json config.json layer.tar | $ctr import -
`

func importImages() error {
	_, err := Run("env", "-u", "LD_LIBRARY_PATH", "bash", "-e", "-o", "pipefail", "-c", importScript)
	return err
}

// PID returns the first process of a running container. id is the containerID in the status of its pod.
func PID(id string) (int, error) {
	text, err := os.ReadFile(fmt.Sprint("/run/containerd/io.containerd.runtime.v2.task/k8s.io/", strings.TrimPrefix(id, "containerd://"), "/init.pid"))
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(string(text))
}
