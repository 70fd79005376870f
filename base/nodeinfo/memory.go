package nodeinfo

// Counted returns the bytes that count towards maxmemory.
func (m Memory) Counted() int64 { return m.Used - m.NotCounted }

// TooSmall reports whether a replica, once promoted, would evict keys or reject writes for which its master has room. masterMax is the
// master's maxmemory, 0 for none. A cache is always at its limit, so a replica with the master's limit is never too small.
func (m Memory) TooSmall(masterMax int64) bool {
	stricter := m.Max > 0 && (masterMax == 0 || m.Max < masterMax)
	return stricter && m.Counted() >= m.Max
}
