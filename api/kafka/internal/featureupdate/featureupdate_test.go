package featureupdate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/features"
)

// script plays the cluster and the guard, and lists their calls.
type script struct {
	validated, changed int16 // the cluster's codes; -2: the connection breaks
	isKafka3           bool  // the codes concern only the first feature
	refuses, fails     features.Step
	calls              []string
}

func (s *script) Do(_ context.Context, c features.Call) (string, error) {
	call := [...]string{features.Check: "check", features.Begin: "begin", features.Follow: "follow", features.Cancel: "cancel"}[c.Step]
	if c.Request.IsUnsafe {
		call += "!"
	}
	s.calls = append(s.calls, call)
	switch c.Step {
	case s.refuses:
		return "No.", nil
	case s.fails:
		return "", errors.New("no leader")
	}
	return "", nil
}

func (s *script) forward(r kmsg.Request) (kmsg.Response, error) {
	req := r.(*kmsg.UpdateFeaturesRequest)
	call, code := "change", s.changed
	if req.ValidateOnly && req.Version > 0 {
		call, code = "validate", s.validated
	}
	s.calls = append(s.calls, fmt.Sprint(call, TypeOf(req.Version, &req.FeatureUpdates[0])))
	resp := &kmsg.UpdateFeaturesResponse{ErrorCode: code, Results: make([]kmsg.UpdateFeaturesResponseResult, 2)}
	if s.isKafka3 {
		resp.ErrorCode, resp.Results[0].ErrorCode = 0, code
	}
	if code == -2 {
		return nil, errors.New("broken")
	}
	return resp, nil
}

func TestSteps(t *testing.T) {
	safe, unsafe := [2]int8{SafeDowngrade, SafeDowngrade}, [2]int8{UnsafeDowngrade, Upgrade}
	for name, c := range map[string]struct {
		script
		version  int16
		types    [2]int8
		isDryRun bool
		want     string // the calls, and then the codes of the response and of its second feature
	}{
		"accepted":               {script{}, 2, safe, false, "validate2 begin change2 follow shown 0 0"},
		"version 0":              {script{}, 0, safe, false, "validate2 begin change2 follow shown 0 0"},
		"unsafe":                 {script{}, 2, unsafe, false, "validate3 begin! change3 follow! shown 0 0"},
		"partly unsafe":          {script{}, 2, [2]int8{UnsafeDowngrade, SafeDowngrade}, false, "validate3 begin change3 follow shown 0 0"},
		"dry run":                {script{}, 2, safe, true, "validate2 check 0 0"},
		"refused dry run":        {script{refuses: features.Check}, 1, safe, true, "validate2 check 95 95"},
		"no right":               {script{validated: 31}, 2, unsafe, false, "validate3 31 31"},
		"one feature invalid":    {script{validated: 95, isKafka3: true}, 1, safe, false, "validate2 95 95"},
		"Kafka 3 refuses late":   {script{changed: 95, isKafka3: true}, 1, safe, false, "validate2 begin change2 cancel 95 95"},
		"refused by the guard":   {script{refuses: features.Begin}, 2, safe, false, "validate2 begin 95 95"},
		"no leader":              {script{fails: features.Begin}, 2, safe, false, "validate2 begin 41 41"},
		"refused late":           {script{changed: 95}, 2, safe, false, "validate2 begin change2 cancel 95 95"},
		"timed out":              {script{changed: 7}, 2, safe, false, "validate2 begin change2 7 7"},
		"no answer":              {script{changed: -2}, 2, safe, false, "validate2 begin change2 broken"},
		"leader lost after it":   {script{fails: features.Follow}, 2, safe, false, "validate2 begin change2 follow shown 0 0"},
		"kcoord does not follow": {script{refuses: features.Follow}, 2, safe, false, "validate2 begin change2 follow shown 96 96"},
	} {
		req := &kmsg.UpdateFeaturesRequest{Version: c.version, ValidateOnly: c.isDryRun}
		for _, kind := range c.types {
			update := kmsg.UpdateFeaturesRequestFeatureUpdate{UpgradeType: kind}
			if c.version == 0 {
				update = kmsg.UpdateFeaturesRequestFeatureUpdate{AllowDowngrade: true}
			}
			req.FeatureUpdates = append(req.FeatureUpdates, update)
		}
		s := &c.script
		h := Handler{Guard: s, Forward: s.forward, AwaitShown: func(context.Context, features.Request) { s.calls = append(s.calls, "shown") }}
		resp, err := h.Handle(t.Context(), req)
		result := fmt.Sprint(err)
		if err == nil {
			result = fmt.Sprint(resp.ErrorCode, resp.Results[1].ErrorCode)
		}
		if got := strings.Join(append(s.calls, result), " "); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestEarlierLevels(t *testing.T) {
	req := &kmsg.UpdateFeaturesRequest{FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "a"}, {Feature: "b"}}}
	shown := []kmsg.ApiVersionsResponseFinalizedFeature{{Name: "a", MaxVersionLevel: 2}, {Name: "c", MaxVersionLevel: 1}}
	for before, want := range map[*kmsg.ApiVersionsResponse]string{nil: "map[]", {}: "map[]", {FinalizedFeatures: shown}: "map[a:2 b:0]"} {
		if got := fmt.Sprint(Handler{Before: before}.requestOf(req).Before); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
