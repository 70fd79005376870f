package all_test

import (
	"bytes"
	"slices"
	"testing"

	"kvorum/command/all"
	"kvorum/data/object"
	"kvorum/data/rdb"
	"kvorum/engine/enginetest"
	"kvorum/engine/upkeep"
	"kvorum/internal/datadriven"
	"kvorum/server/servertest"
)

// compressAll has each command compress its keys, as debug-value-compression does.
func compressAll(s *enginetest.Server) *enginetest.Server {
	settings := *s.Engine.Settings()
	settings.Memory.Compression = upkeep.CompressionStress
	s.Engine.Apply(settings)
	return s
}

// TestCompressedValues runs the scripts of the families that touch values while every value is compressed.
func TestCompressedValues(t *testing.T) {
	eachFamily(t, "", func(t *testing.T, family, dir string) {
		switch {
		case family == "scriptcmd" || family == "txncmd":
			datadriven.Dir(t, dir, func(t *testing.T) datadriven.Exec { return servertest.Start(t, "debug-value-compression yes").Exec })
		case family != "sentinelcmd" && !slices.Contains(inServer, family):
			datadriven.Dir(t, dir, func(t *testing.T) datadriven.Exec { return compressAll(enginetest.New(t, all.Families()...)).Exec })
		}
	})
}

func TestEveryTypeIsSavedTheSameWhenCompressed(t *testing.T) {
	compressible := []object.Encoding{object.EncEmbstr, object.EncListpack, object.EncIntset}
	eachTypeSample(t, func(t *testing.T, v typeSample, s *enginetest.Server) {
		if !slices.Contains(compressible, v.enc) {
			return
		}
		succeed(t, s, "PEXPIREAT", "k", "99999999999999")
		save := func() (out []byte) {
			for version := rdb.VersionMin; version <= rdb.VersionMax; version++ {
				takeSnapshot(t, s, version, func(frames []byte) { out = append(out, frames...) })
			}
			return append(out, succeed(t, s, "DUMP", "k")+succeed(t, s, "OBJECT", "ENCODING", "k")...)
		}
		plain := save()
		succeed(t, compressAll(s), "TYPE", "k")
		if !object.Load(recordOf(s, "k")).Compressed() {
			t.Fatal("the value is not compressed")
		}
		if compressed := save(); !bytes.Equal(compressed, plain) {
			t.Errorf("compressed:\n%q\nplain:\n%q", compressed, plain)
		}
	})
}
