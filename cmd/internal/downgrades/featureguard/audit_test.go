package featureguard

import (
	"bytes"
	"encoding/json"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/model/features"
)

// TestUndo checks the cluster's audit line, and the text that the line about kcoord's records gets.
func TestUndo(t *testing.T) {
	type levels = map[string]int16
	const tool = "kafka-features --bootstrap-server KCOORD "
	for _, c := range []struct {
		r      features.Request
		before levels
		want   string
	}{
		{request(mdv + "-20"), levels{mdv: 21}, tool + "upgrade --feature metadata.version=21"},
		{request(mdv + "+21"), levels{mdv: 20}, tool + "downgrade --feature metadata.version=20"},
		{request(mdv+"+21", tv+"+2", gv+"+1"), levels{mdv: 21, tv: 0, gv: 0}, tool + "downgrade --feature transaction.version=0 --feature group.version=0"},
		{request(tv+"+2", gv+"-0"), levels{tv: 1, gv: 1}, tool + "upgrade --feature group.version=1 && " + tool + "downgrade --feature transaction.version=1"},
		{unsafe(request(gv + "-0")), levels{gv: 1}, "lost records stay lost; to set the levels back, run: " + tool + "upgrade --feature group.version=1"},
		{request(tv+"+2", mdv+"+33"), levels{mdv: 21, tv: 0}, "not possible: Kafka refuses to lower metadata.version from 33 to 21"},
		{request("kraft.version+1"), levels{"kraft.version": 0}, "not possible: Kafka refuses to lower kraft.version from 1 to 0"},
		{request(mdv + "+29"), levels{mdv: 27}, tool + "downgrade --feature metadata.version=27 # not backward compatible: read kcoord's refusal, and then add --unsafe"},
		{request(mdv + "+99"), levels{mdv: 33}, ""},
		{unsafe(request(mdv + "-20")), levels{mdv: 20}, ""},
		{request(mdv + "-20"), nil, ""},
	} {
		var out bytes.Buffer
		w := newWorld()
		c.r.Before = c.before
		if _, err := New(w, w, zerolog.New(&out)).Do(t.Context(), features.Call{Step: features.Follow, Request: c.r, Timeout: time.Minute}); err != nil {
			t.Fatal(err)
		}
		var line struct{ Undo string }
		if err := json.NewDecoder(bytes.NewReader(out.Bytes())).Decode(&line); err != nil || line.Undo != c.want {
			t.Errorf("the log has %s, want the undo %q", &out, c.want)
		}
		if w.undo != nil && *w.undo != c.want {
			t.Errorf("%s: kcoord's records get the undo %q, want %q", describe(c.r), *w.undo, c.want)
		}
	}
}
