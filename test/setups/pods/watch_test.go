//go:build helm && linux

package pods

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestWatch runs the chart's watch, and then the image with the arguments in docs/watch/watch.md.
func TestWatch(t *testing.T) {
	isolate(t, func() {
		dev := rig.NewDev(t, rig.Settings{"listen": router + ":9092", "advertise": broker + ":9092"})
		dev.Start()
		rig.Check(t, dev.CreateTopic(topic))
		rig.Retry(t, "a commit", func() error { return dev.Commit("billing", topic, 0) })
		k := install(t, time.Second)
		k.upgrade("watch=true")
		if len(k.pods) != 1 {
			t.Fatalf("the watch has %d pods", len(k.pods))
		}
		k.retry("the broker's group", func() error {
			if list, err := k.pods[0].exec("/kcoord groups list"); !strings.Contains(list, "billing") {
				return cmp.Or(err, fmt.Errorf("the list is %q", list))
			}
			return nil
		})
		k.expectPage("", http.StatusForbidden)

		token, err := k.pods[0].exec("/kcoord token create read team --file /var/lib/kcoord/tokens")
		rig.Check(t, err)
		k.terminate(0)
		c := &k.set.Spec.Template.Spec.Containers[0]
		c.Env = nil
		c.Args = []string{"watch", "--upstream", broker + ":9092", "--admin", "0.0.0.0:9094", "--set", "admin.tokens.file=/var/lib/kcoord/tokens"}
		k.start(0)
		k.awaitAvailable(0)
		k.expectPage("", http.StatusUnauthorized)
		k.expectPage(token, http.StatusOK)
	})
}

// expectPage opens the page from outside its pod.
func (k *kubernetes) expectPage(token string, status int) {
	k.t.Helper()
	req, err := http.NewRequestWithContext(k.t.Context(), http.MethodGet, "http://"+k.pods[0].address+":9095/", nil)
	rig.Check(k.t, err)
	req.SetBasicAuth("anyone", token)
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	rig.Check(k.t, err)
	defer resp.Body.Close()
	if resp.StatusCode != status {
		k.t.Errorf("the page answers with %s, want %d", resp.Status, status)
	}
}
