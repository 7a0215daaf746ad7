package setup

import (
	"strings"
	"testing"
)

func TestOverridesThatSpoilTheMove(t *testing.T) {
	s := newSite(t)
	for _, c := range []struct{ unit, process, want string }{
		{"--override advertised.listeners=CLIENT://public1:9093", "", "--override advertised.listeners"},
		{"", "--override\x00log.dirs=/data\x00--override\x00listeners=CLIENT://:9093", "--override listeners"},
		{"--override ssl.keystore.location=/new.p12 --override=node.id=1", "", ""},
	} {
		s.brokerProperties = "ExecStart={ argv[]=kafka-server-start.sh server.properties " + c.unit + " ; }\n"
		write(t, s.root+"/proc/7/cmdline", "java\x00kafka.Kafka\x00server.properties\x00"+c.process)
		if _, err := Prepare(t.Context(), s.machine(), s.options); (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestBrokerDoesNotStartWithOtherListeners(t *testing.T) {
	s := newSite(t)
	s.hasLeader = true
	s.mustInit()
	s.brokerProperties = "ExecStart={ argv[]=start --override listener.security.protocol.map=CLIENT:SASL_SSL ; }\n"
	if got := s.startBroker(); !strings.Contains(got, "has --override listener.security.protocol.map") {
		t.Error(got)
	}
}

func TestFailureOfTheRunningKcoordDoesNotStopItsRepair(t *testing.T) {
	const running, own = `{"level":"FAIL","text":"The running kcoord reports this. A check fails."}`, `{"level":"FAIL","text":"The store is missing."}`
	for findings, mustFail := range map[string]bool{running: false, running + "," + own: true, "": true} {
		s := newSite(t)
		s.failing, s.findings = "check", `{"findings":[`+findings+`]}`
		p, err := Prepare(t.Context(), s.machine(), s.options)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Apply(t.Context(), new(strings.Builder)); (err != nil) != mustFail {
			t.Errorf("%s: %v", findings, err)
		}
	}
}
