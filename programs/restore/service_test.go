package restore

import "testing"

func TestServiceOfAnotherConfigurationIsLeftAlone(t *testing.T) {
	const unit, other = "ExecStart=/usr/bin/kvorum server " + defaultConfig + "\n", "/srv/other.conf"
	if !servesOther(unit, other) {
		t.Error("the packaged unit is taken for that of another file")
	}
	if servesOther(unit, defaultConfig) || servesOther(unit+"ExecStart=/usr/bin/kvorum server "+other, other) || servesOther("ExecStart=/srv/start.sh", other) {
		t.Error("a unit that may use the file is left alone")
	}
}
