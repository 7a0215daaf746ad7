package upgrade

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/metadataversion"
)

// cluster is the cause of a change. Its value is the undo text.
type cluster string

func (cluster) MarshalZerologObject(*zerolog.Event) {}
func (c cluster) Undo() string                      { return string(c) }

// TestUndoAfterFollowingTheCluster checks that the log names no command that would leave the cluster as it is.
func TestUndoAfterFollowingTheCluster(t *testing.T) {
	for cause, want := range map[cluster]string{"kafka-features": `"epoch":0,"undo":"kafka-features","message"`, "": `"epoch":0,"message"`} {
		for _, r := range []*Rewrite{nil, {Checkpoint: "/data/checkpoint"}} {
			var out bytes.Buffer
			v := &Versions{o: Options{Log: zerolog.New(&out)}}
			v.logChange(Change{By: cause}, Finalized{Version: metadataversion.Latest}, Finalized{Version: metadataversion.V4_3_IV0}, r)
			if !strings.Contains(out.String(), want) {
				t.Errorf("%s is not in %s", want, out.String())
			}
		}
	}
}

// TestChangesAreLogged checks that the log contains the command that undoes a change.
func TestChangesAreLogged(t *testing.T) {
	latest := Finalized{Version: metadataversion.Latest, Levels: metadataversion.Defaults(metadataversion.Latest)}
	older := Finalized{Version: metadataversion.V4_3_IV0, Levels: metadataversion.Defaults(metadataversion.V4_3_IV0)}
	feature := latest
	feature.Levels[metadataversion.TransactionVersion] = 1
	olderFeature, brokerFeature := older, feature
	olderFeature.Levels[metadataversion.TransactionVersion], brokerFeature.Levels[metadataversion.ShareVersion] = 1, 0
	for _, tc := range []struct {
		from, to Finalized
		rewrite  *Rewrite
		undo     string
	}{
		{latest, older, &Rewrite{}, "kcoord upgrade --to 4.4-IV2 --yes"},
		{latest, older, &Rewrite{Checkpoint: "/data/checkpoint"}, "kcoord upgrade --to " + latest.Version.String() + " --yes # to get the lost data back, stop kcoord and the brokers that are tied to it, then run: kcoord downgrade restore /data/checkpoint"},
		{latest, older, &Rewrite{Checkpoint: "/data/checkpoint", isLossless: true}, "kcoord upgrade --to 4.4-IV2 --yes"},
		{older, latest, nil, "kcoord downgrade --to 4.3-IV0 --yes"},
		{latest, feature, &Rewrite{}, "kafka-features --bootstrap-server KCOORD upgrade --feature transaction.version=2"},
		{olderFeature, latest, nil, "kcoord downgrade --to 4.3-IV0 --yes # transaction.version is then 2 instead of 1"},
		{feature, olderFeature, &Rewrite{}, "kcoord upgrade --to 4.4-IV2 --yes # transaction.version is then 2 instead of 1"},
		{brokerFeature, latest, nil, "kafka-features --bootstrap-server KCOORD downgrade --feature transaction.version=1" +
			" # this also changes the cluster"},
	} {
		var out bytes.Buffer
		v := &Versions{o: Options{Log: zerolog.New(&out)}}
		v.logChange(Change{}, tc.from, tc.to, tc.rewrite)
		if !strings.Contains(out.String(), `"undo":"`+tc.undo+`"`) {
			t.Errorf("%s is not in %s", tc.undo, out.String())
		}
	}
}
