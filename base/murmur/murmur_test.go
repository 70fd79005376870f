package murmur

import (
	"encoding/binary"
	"testing"
)

// TestVerificationValues repeats the check of SMHasher, which hashes the hashes of 256 keys of all lengths.
func TestVerificationValues(t *testing.T) {
	var key, all32, all64 []byte
	for i := range 256 {
		all32 = binary.LittleEndian.AppendUint32(all32, Sum32(key, uint32(256-i)))
		all64 = binary.LittleEndian.AppendUint64(all64, Sum64(key, uint64(256-i)))
		key = append(key, byte(i))
	}
	if have := Sum32(all32, 0); have != 0x27864c1e {
		t.Errorf("Sum32: %#x", have)
	}
	if have := uint32(Sum64(all64, 0)); have != 0x1f0d3804 {
		t.Errorf("Sum64: %#x", have)
	}
}
