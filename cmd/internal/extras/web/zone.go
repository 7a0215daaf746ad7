package web

import (
	"net/http"
	"regexp"
	"time"
	_ "time/tzdata" // the container image has no time zone database

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/extras/web/chart"
)

// zoneCookie is the cookie in which the page's JavaScript stores the browser's time zone.
const zoneCookie = "kcoord-zone"

var zoneName = regexp.MustCompile(`^[A-Z][\w+/-]{1,63}$`)

// zoneOf returns the visitor's time zone, or UTC if that is unknown.
func zoneOf(r *http.Request) *time.Location {
	if c, err := r.Cookie(zoneCookie); err == nil && zoneName.MatchString(c.Value) && c.Value != "Local" {
		if zone, err := time.LoadLocation(c.Value); err == nil {
			return zone
		}
	}
	return time.UTC
}

// shownTime is the data of the template "time".
type shownTime struct {
	Local string // in the visitor's zone
	Exact string // in UTC, with milliseconds
}

// Time formats Unix milliseconds in two forms: in the visitor's zone and in UTC. kcoord's commands accept both forms.
func (v *view) Time(ms int64) shownTime {
	return shownTime{chart.Time(ms, v.Now.In(v.Zone)), cli.FormatTime(ms)}
}
