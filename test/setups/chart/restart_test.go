//go:build helm

package chart

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func testUpgradeWithPodDown(t *testing.T, s *apiServer) {
	const pods = "/api/v1/namespaces/" + namespace + "/pods"
	upgrade := func(values string) error {
		_, err := s.helm(t, "upgrade", "down", rig.ChartDir(t), "--install", "--reuse-values", upstream, "--set", values)
		return err
	}
	expectRefusal := func(values, unready string) (override string) {
		t.Helper()
		err := upgrade(values)
		if err == nil || !strings.Contains(err.Error(), "not ready: "+unready+".") {
			t.Fatalf("%s: got %v, want a refusal that names %s", values, err, unready)
		}
		return regexp.MustCompile(`add --set (\S+)`).FindStringSubmatch(err.Error())[1]
	}
	setReady := func(name, status string) {
		var pod object
		rig.Check(t, s.call(http.MethodGet, pods+"/"+name, nil, &pod))
		pod["status"].(object)["conditions"] = []object{{"type": "Initialized", "status": "True"}, {"type": "Ready", "status": status}}
		rig.Check(t, s.call(http.MethodPut, pods+"/"+name+"/status", pod, nil))
	}
	create := func(name, status string) {
		pod := podOf(t, render(t, "kcoord"))
		pod["metadata"].(object)["name"] = name
		pod["spec"].(object)["nodeName"] = "node" // a deleted pod then waits for its kubelet
		rig.Check(t, s.call(http.MethodPost, pods, pod, nil))
		setReady(name, status)
	}

	rig.Check(t, upgrade("fullnameOverride=down"))
	create("down-0", "False")
	create("down-2", "True")
	expectRefusal("settings.offsets.retention.minutes=5", "down-0, down-1")
	create("down-1", "True")
	rig.Check(t, upgrade("serviceMonitor.enabled=true")) // restarts no pod
	rig.Check(t, upgrade("image.tag=b,"+expectRefusal("image.tag=b", "down-0")))
	expectRefusal("resources.limits.memory=2Gi", "down-0") // the override has expired
	_, err := s.helm(t, "rollback", "down")
	rig.Check(t, err)

	setReady("down-0", "True")
	rig.Check(t, upgrade("image.tag=c"))
	rig.Check(t, s.call(http.MethodDelete, pods+"/down-1", object{}, nil))
	expectRefusal("replicas=5", "down-1")
}
