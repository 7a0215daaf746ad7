package timearg

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"time"
	_ "time/tzdata" // the container image has no files of zones
)

// abbreviations maps each abbreviation of a time zone to a place that uses it. CST, IST, BST and others are left out, because
// they have several meanings.
var abbreviations = map[string]string{
	"WET": "Europe/Lisbon", "WEST": "Europe/Lisbon", "CET": "Europe/Berlin", "CEST": "Europe/Berlin", "EET": "Europe/Athens", "EEST": "Europe/Athens",
	"MSK": "Europe/Moscow", "HKT": "Asia/Hong_Kong", "JST": "Asia/Tokyo", "KST": "Asia/Seoul",
	"AEST": "Australia/Sydney", "AEDT": "Australia/Sydney", "NZST": "Pacific/Auckland", "NZDT": "Pacific/Auckland",
	"EST": "America/New_York", "EDT": "America/New_York", "MST": "America/Denver", "MDT": "America/Denver",
	"PST": "America/Los_Angeles", "PDT": "America/Los_Angeles",
}

// offsetZone matches UTC or an offset from UTC. A zone name may follow the offset, as in Go's and Java's output, but only the
// offset is used.
var offsetZone = regexp.MustCompile(`(?i)^(?:z|utc|gmt|(?:utc ?|gmt ?)?([+-])(\d\d?)(?::?([0-5]\d))?)(?: (?-i:[A-Z]{3,5})| [+-]\d+| ?\[[\w/+-]+\]| \([a-z ]+\))?$`)

// zone is a time zone as the user has named it.
type zone struct {
	*time.Location
	abbreviation string // such as CEST; if set, a time is valid only while the location uses this abbreviation
}

func parseZone(text string, local *time.Location) (zone, error) {
	upper, m := strings.ToUpper(text), offsetZone.FindStringSubmatch(text)
	switch {
	case text == "", m != nil && m[1] == "" && !strings.Contains(text, " "):
		return zone{Location: time.UTC}, nil
	case m != nil && m[1] != "" && number(m[2]) <= 24:
		offset := number(m[2])*3600 + number(m[3])*60
		if m[1] == "-" {
			offset = -offset
		}
		return zone{Location: time.FixedZone("", offset)}, nil
	case upper == "LOCAL":
		return zone{Location: local}, nil
	case abbreviations[upper] != "":
		place, err := time.LoadLocation(abbreviations[upper])
		return zone{place, upper}, err
	case strings.Contains(text, "/"):
		if place, err := time.LoadLocation(strings.Trim(text, "[]")); err == nil {
			return zone{Location: place}, nil
		}
	}
	return zone{}, fmt.Errorf("has the unknown or ambiguous zone %q: use UTC, local, an offset like +02:00, or a name like Europe/Berlin", text)
}

// instant interprets the date and the time of day of wall, which is given in UTC, as a local time in the zone.
func (z zone) instant(wall time.Time) (time.Time, error) {
	var found []time.Time
	for _, near := range []time.Duration{-day, day} { // the offsets before and after a change of the clocks
		_, offset := wall.Add(near).In(z.Location).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second)
		name, actual := at.In(z.Location).Zone()
		if actual == offset && (z.abbreviation == "" || z.abbreviation == name) && (found == nil || !found[0].Equal(at)) {
			found = append(found, at)
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case z.abbreviation != "":
		return time.Time{}, fmt.Errorf("is ambiguous, because %s does not use %s at that time: use an offset like +02:00, or the name %[1]s", z.Location, z.abbreviation)
	}
	return time.Time{}, errors.New("is skipped or repeated when the clocks change: use an offset like +02:00")
}
