package topology

import "testing"

func TestLoopbackAddressMeansTheHostOfItsServer(t *testing.T) {
	for _, c := range []struct{ server, named, want string }{
		{"10.0.0.2:6380", "127.0.0.1:6379", "10.0.0.2:6379"},
		{"db.example:6380", "localhost:6379", "db.example:6379"},
		{"[fd00::2]:6380", "[::1]:6379", "[fd00::2]:6379"},
		{"10.0.0.2:6380", "10.0.0.3:6379", "10.0.0.3:6379"},
		{"127.0.0.1:6380", "127.0.0.2:6379", "127.0.0.2:6379"},
	} {
		if got := namedBy(c.server, c.named); got != c.want {
			t.Errorf("%s names %s: got %s, want %s", c.server, c.named, got, c.want)
		}
	}
}
