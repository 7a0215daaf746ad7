package server

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/VictoriaMetrics/metricsql"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"go.yaml.in/yaml/v3"
)

// TestDashboard checks that the queries of docs/grafana-dashboard.json are valid and use only metrics and labels that
// kcoord has.
func TestDashboard(t *testing.T) {
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	readDoc(t, "grafana-dashboard.json", json.Unmarshal, &dashboard)
	metrics := knownMetrics(t)
	for _, p := range dashboard.Panels {
		if len(p.Targets) == 0 {
			t.Errorf("panel %q has no query", p.Title)
		}
		for _, target := range p.Targets {
			metrics.check(t, p.Title, strings.ReplaceAll(target.Expr, "$__rate_interval", "1m"))
		}
	}
}

// TestAlerts checks the queries of docs/alerts.yaml in the same way as TestDashboard checks those of the dashboard. It
// also checks that each alert has a test for promtool.
func TestAlerts(t *testing.T) {
	var alerts struct {
		Groups []struct {
			Rules []struct{ Alert, Expr string }
		}
	}
	readDoc(t, "alerts.yaml", yaml.Unmarshal, &alerts)
	metrics := knownMetrics(t)
	if len(alerts.Groups) == 0 {
		t.Fatal("there are no alerts")
	}
	tests, err := os.ReadFile("../../../test/alerts/tests.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range alerts.Groups {
		for _, r := range g.Rules {
			metrics.check(t, r.Alert, r.Expr)
			if !strings.Contains(string(tests), `alertname="`+r.Alert+`"`) {
				t.Errorf("test/alerts/tests.yaml does not test %s", r.Alert)
			}
		}
	}
}

// TestAlertsKeepNamesOutOfCommands expands the texts of the alerts for a group whose id looks like a command.
func TestAlertsKeepNamesOutOfCommands(t *testing.T) {
	var alerts struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	readDoc(t, "alerts.yaml", yaml.Unmarshal, &alerts)
	functions := template.FuncMap{
		"humanize": fmt.Sprint, "humanize1024": fmt.Sprint, "humanizeDuration": fmt.Sprint,
		"reReplaceAll": func(pattern, with, text string) string {
			return regexp.MustCompile(pattern).ReplaceAllString(text, with)
		},
	}
	command := regexp.MustCompile("`[^`]*`|\n.*")
	for _, id := range []string{"a$(touch marker)", "a `touch marker`", "a\ntouch marker"} {
		for _, r := range alerts.Groups[0].Rules {
			for _, text := range r.Annotations {
				var shown strings.Builder
				parsed := template.Must(template.New(r.Alert).Funcs(functions).Parse("{{ $labels := . }}{{ $value := 1 }}" + text))
				if err := parsed.Execute(&shown, map[string]string{"consumergroup": id}); err != nil {
					t.Fatal(err)
				}
				if commands := fmt.Sprint(command.FindAllString(shown.String(), -1)); strings.Contains(commands, "marker") {
					t.Errorf("%s shows the commands %s", r.Alert, commands)
				}
			}
		}
	}
}

func readDoc(t *testing.T, name string, unmarshal func([]byte, any) error, into any) {
	t.Helper()
	raw, err := os.ReadFile("../../../docs/" + name)
	if err != nil {
		t.Fatal(err)
	}
	if err := unmarshal(raw, into); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
}

// metricLabels contains the labels of each metric.
type metricLabels map[string][]string

func knownMetrics(t *testing.T) metricLabels {
	known := metricLabels{}
	for _, line := range describeMetrics(t) {
		cells := strings.Split(line, "|")
		known[cells[0]] = strings.Split(cells[1], ",")
	}
	process := make(chan *prometheus.Desc, 100)
	collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}).Describe(process)
	close(process)
	for d := range process {
		known[descPattern.FindStringSubmatch(d.String())[1]] = nil
	}
	return known
}

// check reports an error if a query is invalid, or uses a metric or label that kcoord does not have.
func (known metricLabels) check(t *testing.T, name, query string) {
	t.Helper()
	parsed, err := metricsql.Parse(query)
	if err != nil {
		t.Errorf("%s: %v", name, err)
		return
	}
	var labels, used []string
	metricsql.VisitAll(parsed, func(e metricsql.Expr) {
		switch e := e.(type) {
		case *metricsql.MetricExpr:
			for _, filters := range e.LabelFilterss {
				metric := filters[0].Value
				of, exists := known[metric]
				for _, suffix := range []string{"_bucket", "_sum", "_count"} { // a histogram has metrics with these suffixes
					if base, has := strings.CutSuffix(metric, suffix); has && !exists {
						of, exists = known[base]
					}
				}
				if !exists {
					t.Errorf("%s: kcoord has no metric %s", name, metric)
				}
				labels = append(append(labels, of...), "instance", "pod", "le")
				for _, f := range filters[1:] {
					used = append(used, f.Label)
				}
			}
		case *metricsql.AggrFuncExpr:
			used = append(used, e.Modifier.Args...)
		}
	})
	for _, l := range used {
		if !slices.Contains(labels, l) {
			t.Errorf("%s: the metrics have no label %s", name, l)
		}
	}
	if labels == nil {
		t.Errorf("%s uses no metric of kcoord", name)
	}
}
