package move

import (
	"testing"
	"time"

	kvclient "kvorum/client"
	"kvorum/proxy/move"
	"kvorum/test/cluster"
	"kvorum/test/deploy"
)

func TestStoreFollowsTheReplacementOfTheOnlyNode(t *testing.T) {
	t.Parallel()
	w := newPlace(t)
	nodes, added := cluster.Start(t, "k", ""), cluster.StartNode(t, true)
	first := nodes.Masters[0]
	store := move.NewStore("shop", []string{addressOf(first)}, func(address string) (*kvclient.Conn, error) {
		return kvclient.Dialer{Timeout: time.Minute}.Dial(t.Context(), address)
	})
	defer store.Close()
	_, err := store.Load()
	w.must(err)

	added.Join(first.Node)
	deploy.AwaitSettled(t, first, added)
	nodes.Until("the store knows the new node", func() bool {
		_, err := store.Load()
		return err == nil && store.Members().ByID(added.ID) != nil
	})
	drain := w.start("cluster", "reshard", addressOf(first), "--from", first.ID, "--to", added.ID, "--slots", "16384", "--yes")
	if drain.end(t) != 0 {
		t.Fatal("the slots were not moved")
	}
	w.must(first.Kill())
	_, err = store.Load()
	w.must(err)
}
