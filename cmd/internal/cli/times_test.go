package cli

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"90m": 90 * time.Minute, "1d": day, "1d12h": 36 * time.Hour, "2w": 14 * day, "1w1d1h": 8*day + time.Hour, "0s": 0,
		"PT1H": time.Hour, "P1D": day, "P1DT2H3M4.5S": day + 2*time.Hour + 3*time.Minute + 4500*time.Millisecond, "pt10m": 10 * time.Minute,
		"1000000h": 1_000_000 * time.Hour,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{
		"", "1", "d", "P", "PT", "P1M", "P1Y", "P1H", "-5m", "1d-1h", "1h1d", "1 d", "tomorrow", "1000000d", "100000w",
		"99999999999999999999d", "100000d2000000h",
	} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("ParseDuration(%q) = %v; want an error", text, got)
		}
	}
}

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
		if got, err := ParseTime(text); err != nil || got.UTC().Format(time.RFC3339Nano) != want {
			t.Errorf("ParseTime(%q) = %v, %v; want %s", text, got, err, want)
		}
	}
	for _, text := range []string{"", "yesterday", "17.12.2026", "2026-12", "12:30", "2026-13-01"} {
		if got, err := ParseTime(text); err == nil {
			t.Errorf("ParseTime(%q) = %v; want an error", text, got)
		}
	}
}
