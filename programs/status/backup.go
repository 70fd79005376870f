package status

import (
	"time"

	"kvorum/admin/survey"
)

// backup is the continuous backup, as the servers know it.
type backup struct {
	State survey.BackupState `json:"state"`
	AgeMs *int64             `json:"ageMs,omitempty"` // of the newest recovery point
}

func backupOf(p *survey.Overview) backup {
	if p.Backup == nil {
		return backup{State: survey.BackupUnknown}
	}
	b := backup{State: p.Backup.State}
	if b.State == survey.BackupStored {
		b.AgeMs = new(max(p.AtMs-p.Backup.NewestMs, 0))
	}
	return b
}

func (b backup) line() string {
	answer := "unknown"
	switch b.State {
	case survey.BackupStored:
		answer = (time.Duration(*b.AgeMs) * time.Millisecond).Round(time.Second).String() + " old"
	case survey.BackupAbsent:
		answer = "no backup"
	}
	return "Newest recovery point: " + answer + "\n"
}
