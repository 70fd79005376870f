package crash

import "testing"

func TestOnlyRefusalsAfterAClosedConnectionAreSuspicious(t *testing.T) {
	// One event every 100 ms: an answer, a closed connection, a refusal, or a timeout.
	for events, want := range map[string]bool{
		"acrrr": true, "accrrr": true, "acrtrrr": true,
		"acrr": false, "arrrrr": false, "crrrrr": false, "atrrrr": false, "accccc": false, "acrrtr": false, "acrrra": false, "acrarrr": false,
	} {
		var d Detector
		for i, e := range events {
			if e == 'a' {
				d.Answered()
			} else {
				d.Ended(int64(i+1)*100, e == 'c', e == 'r')
			}
		}
		if d.Refuses() != want {
			t.Errorf("%s: suspected is %t", events, !want)
		}
	}
}
