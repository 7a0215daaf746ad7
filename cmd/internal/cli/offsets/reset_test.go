package offsets

import (
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	for text, want := range map[string]string{
		"2026-12-17":                     "2026-12-17T00:00:00Z",
		"2026-12-17 12:30":               "2026-12-17T12:30:00Z",
		"2026-12-17T12:30:15.250":        "2026-12-17T12:30:15.25Z",
		"2026-12-17T12:30:15Z":           "2026-12-17T12:30:15Z",
		"2026-12-17T12:30:15.5+02:00":    "2026-12-17T10:30:15.5Z",
		"2026-12-17T12:30:15+0200":       "2026-12-17T10:30:15Z",
		"2026-12-17T12:30:15.000+02":     "2026-12-17T10:30:15Z",
		"2026-12-17T12:30:15.123456789Z": "2026-12-17T12:30:15.123456789Z",
	} {
		if got, err := parseTime(text); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("parseTime(%q) = %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "yesterday", "17.12.2026", "2026-12", "12:30", "2026-13-01"} {
		if got, err := parseTime(text); err == nil {
			t.Errorf("parseTime(%q) = %v; want an error", text, got)
		}
	}
}
