package sidecars

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// split returns a cluster with the data brokers 1 and 2, and the coordinator brokers 3 and 4.
func split() Facts {
	f := Facts{
		Placement: Placement{Live: []int32{1, 2, 3, 4}, Replicas: map[string][]int32{OffsetsTopic: {3, 4}, TransactionsTopic: {3, 4}}},
		Sidecars:  map[int32][]string{}, Settings: map[int32]map[string]string{},
	}
	for _, id := range []int32{3, 4} {
		clients, brokers := fmt.Sprintf("k%d:9192", id), fmt.Sprintf("k%d:9191", id)
		f.Sidecars[id] = []string{clients, brokers}
		f.Settings[id] = map[string]string{advertisedKey: "CLIENT://" + clients + ", internal://" + brokers, interBrokerKey: "Internal", protocolKey: "PLAINTEXT"}
	}
	return f
}

func TestFacts(t *testing.T) {
	for name, c := range map[string]struct {
		change       func(*Facts)
		without      []int32
		verification string
	}{
		"complete":                                   {func(*Facts) {}, nil, ""},
		"offsets on a data broker":                   {func(f *Facts) { f.Replicas[OffsetsTopic] = []int32{1, 3} }, []int32{1}, ""},
		"a replica that is down":                     {func(f *Facts) { f.Replicas[TransactionsTopic] = []int32{3, 9} }, []int32{9}, "broker 9 has a replica"},
		"no such topic, and sidecars on all brokers": {func(f *Facts) { delete(f.Replicas, TransactionsTopic); f.Live = f.Live[2:] }, nil, "have not created"},
		"an old sidecar beside data brokers":         {func(f *Facts) { f.Old = map[int32]bool{4: true} }, nil, ""},
		"no topic of transactions":                   {func(f *Facts) { delete(f.Replicas, TransactionsTopic) }, nil, "are unknown"},
		"unknown settings":                           {func(f *Facts) { delete(f.Settings, 4); f.HidesSettings = true }, nil, "listeners of broker 4 are unknown"},
		"a sidecar is not announced":                 {func(f *Facts) { f.Settings[4] = map[string]string{listenersKey: "CLIENT://k4:9092"} }, []int32{4}, "broker 4 has a replica"},
		"the default host":                           {func(f *Facts) { f.Settings[4][advertisedKey] = "CLIENT://:9192,INTERNAL://:9191" }, nil, ""},
		"brokers bypass a sidecar": {func(f *Facts) {
			f.Sidecars[3], f.Settings[3][advertisedKey] = []string{"k3:9192"}, "CLIENT://k3:9192,INTERNAL://k3:9091"
		}, []int32{3}, "on the listener INTERNAL"},
		"brokers use the clients' listener": {func(f *Facts) {
			f.Sidecars[3], f.Settings[3] = []string{"k3:9192"}, map[string]string{advertisedKey: "SSL://k3:9192", protocolKey: "SSL"}
		}, nil, ""},
	} {
		f := split()
		c.change(&f)
		got, isComplete := f.ReplicasWithoutSidecar(f.States())
		if !slices.Equal(got, c.without) || got == nil && isComplete != (name != "unknown settings") {
			t.Errorf("%s: the replicas without a sidecar are %v (complete: %v), want %v", name, got, isComplete, c.without)
		}
		if err := f.CheckVerification(); (err == nil) != (c.verification == "") || err != nil && !strings.Contains(err.Error(), c.verification) {
			t.Errorf("%s: got %v, want %q", name, err, c.verification)
		}
	}
}

func TestCheckGroups(t *testing.T) {
	everywhere := func(f *Facts) { f.Live = []int32{3, 4} }
	down := func(f *Facts) { f.Live = []int32{3} }
	unadvertised := map[string]string{advertisedKey: "CLIENT://k4:9092"}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"coordinator brokers":        {func(*Facts) {}, "<nil>"},
		"a replica on each broker":   {func(f *Facts) { f.Replicas[OffsetsTopic] = f.Live }, "broker 1 has a replica of __consumer_offsets, but no sidecar"},
		"a replica that is down":     {func(f *Facts) { everywhere(f); f.Replicas[OffsetsTopic] = []int32{3, 9} }, "and is down"},
		"an unadvertised sidecar":    {func(f *Facts) { everywhere(f); f.Settings[4] = unadvertised }, "does not advertise its sidecar at k4:9192 and k4:9191:"},
		"one unadvertised listener":  {func(f *Facts) { f.Settings[4][advertisedKey] = "CLIENT://k4:9192,INTERNAL://k4:9091" }, "its sidecar at k4:9191:"},
		"down, and never seen":       {func(f *Facts) { down(f); delete(f.Settings, 4) }, "cannot tell whether it advertises"},
		"down, and unadvertised":     {func(f *Facts) { down(f); f.Settings[4] = unadvertised }, "and is down"},
		"down, and seen before":      {down, "<nil>"},
		"down, with hidden settings": {func(f *Facts) { down(f); f.Settings, f.HidesSettings = nil, true }, "<nil>"},
		"live, and silent":           {func(f *Facts) { f.Settings[4], f.Unanswered = nil, map[int32]error{4: errors.New("timeout")} }, "its settings (timeout)"},
		"an address without a host":  {func(f *Facts) { f.Settings[4][advertisedKey] = "CLIENT://:9192,INTERNAL://:9191" }, "<nil>"},
		"the other topic is hidden":  {func(f *Facts) { f.Err = errors.New("denied"); delete(f.Replicas, TransactionsTopic) }, "<nil>"},
		"the topic is hidden":        {func(f *Facts) { f.Replicas = nil }, "are unknown"},
		"a failed read":              {func(f *Facts) { f.Err, f.IsStale = errors.New("timeout"), true }, "are unknown: timeout"},
		"a sidecar for each broker":  {func(f *Facts) { everywhere(f); f.Replicas = nil }, "<nil>"},
		"a single broker": {func(f *Facts) {
			f.Live, f.Replicas[OffsetsTopic], f.Settings[4] = []int32{4}, []int32{4}, unadvertised
		}, "<nil>"},
	} {
		f := split()
		c.change(&f)
		if got := fmt.Sprint(f.CheckGroups()); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestDetector(t *testing.T) {
	everywhere := func(f *Facts) { f.Replicas[OffsetsTopic] = f.Live }
	var d Detector
	now := time.Unix(1e9, 0)
	for i, step := range []struct {
		after  time.Duration
		change func(*Facts)
		want   bool
	}{
		{0, func(f *Facts) { f.Replicas = nil }, false}, // the sidecars of a new cluster are starting
		{startDelay - 1, everywhere, false},
		{1, everywhere, true},
		{1, func(f *Facts) { f.Sidecars[1], f.Sidecars[2] = nil, nil }, false},
		{1, everywhere, false},
		{1, func(f *Facts) { f.Live = f.Live[2:] }, false},
		{1, func(*Facts) {}, true},
		{1, everywhere, true}, // a wrong reassignment must not stop the other groups
	} {
		f := split()
		step.change(&f)
		if now = now.Add(step.after); d.HasDataBrokers(now, f) != step.want {
			t.Errorf("step %d: want %v", i, step.want)
		}
	}
}

func TestOthersOnListener(t *testing.T) {
	settings := map[int32]map[string]string{1: {advertisedKey: "A://one:1,B://one:2"}, 2: {advertisedKey: "A://two:1,B://two:2"}, 3: {advertisedKey: "A://three:1"}}
	if got := OthersOnListener(settings, "one:2"); len(got) != 1 || got[2] != "two:2" {
		t.Errorf("got %v, want only two:2", got)
	}
	if got := OthersOnListener(settings, "one:3"); len(got) != 0 {
		t.Errorf("got %v for a sidecar that no broker advertises", got)
	}
}

func TestBypassedVerification(t *testing.T) {
	bypass := func(f *Facts) {
		f.Sidecars[4], f.Settings[4][advertisedKey] = []string{"k4:9192"}, "CLIENT://k4:9192,INTERNAL://k4:9091"
	}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"it reaches kcoord":  {func(*Facts) {}, "-1 -1 false"},
		"bypassed":           {bypass, "3 4 true"},
		"no topic":           {func(f *Facts) { bypass(f); f.Live = f.Live[2:]; delete(f.Replicas, TransactionsTopic) }, "3 4 true"},
		"no broker verifies": {func(f *Facts) { bypass(f); f.Settings[3][VerificationKey] = "false" }, "-1 -1 false"},
		"the broker is down": {func(f *Facts) { bypass(f); f.Live = f.Live[:3] }, "-1 -1 false"},
		"unknown settings":   {func(f *Facts) { delete(f.Settings, 4) }, "-1 -1 false"},
	} {
		f := split()
		f.Settings[3][VerificationKey] = "true"
		c.change(&f)
		if got := fmt.Sprint(f.BypassedVerification()); got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}
