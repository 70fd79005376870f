package sock

import (
	"time"

	"golang.org/x/sys/unix"
)

// ReadAcks is AcksOf for a descriptor.
func ReadAcks(fd int32) Acks {
	info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.Rtt == 0 { // a sandbox may leave the fields empty
		return Acks{}
	}
	unsendable := info.Notsent_bytes > 0 && info.Snd_wnd >= info.Snd_mss // the route is gone, or a local firewall drops the output
	return Acks{
		Known:     true,
		Awaited:   info.Unacked > 0 || unsendable,
		Age:       time.Duration(info.Last_ack_recv) * time.Millisecond,
		RoundTrip: time.Duration(info.Rtt+4*info.Rttvar) * time.Microsecond,
	}
}
