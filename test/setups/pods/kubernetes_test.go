//go:build helm && linux

package pods

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

const (
	release   = "kcoord"
	namespace = "streaming"
	broker    = "kafka." + namespace + ".svc.cluster.local"
)

func fullName(service string) string { return service + "." + namespace + ".svc.cluster.local" }

// kubernetes stands for a cluster with one release of the chart. The test decides when a missing pod starts.
type kubernetes struct {
	t       *testing.T
	image   image
	network network
	dns     *dnsServer
	claims  string   // a folder
	flags   []string // for helm

	mu sync.Mutex // only the test's goroutine writes the fields below
	manifests
	pods  map[int]*pod
	hosts zone // the names that lead to no pod of the release
}

// install creates the objects of the chart for a broker without security. It starts no pod.
func install(t *testing.T, staleFor time.Duration) *kubernetes {
	k := newKubernetes(t, staleFor, zone{broker: {router}}, "--set=upstream="+broker+":9092",
		`--set=settings.transaction\.offset\.commit\.legacy=allow`) // the client is no member of its groups
	k.apply()
	return k
}

// newKubernetes returns a cluster without the release.
func newKubernetes(t *testing.T, staleFor time.Duration, hosts zone, flags ...string) *kubernetes {
	return &kubernetes{
		t: t, image: loadImage(t), network: network{t: t}, dns: startDNS(t, maps.Clone(hosts), staleFor), claims: t.TempDir(), flags: flags,
		manifests: manifests{secrets: map[string]map[string]string{}}, pods: map[int]*pod{}, hosts: hosts,
	}
}

func (k *kubernetes) render(values ...string) manifests {
	args := append([]string{"template", release, rig.ChartDir(k.t), "--namespace", namespace}, k.flags...)
	for _, value := range values {
		args = append(args, "--set="+value)
	}
	out, err := rig.Helm(k.t, args...)
	rig.Check(k.t, err)
	return decodeManifests(k.t, []byte(out))
}

func (k *kubernetes) logf(format string, args ...any) {
	fmt.Fprintf(k.t.Output(), time.Now().UTC().Format("15:04:05.000 ")+format+"\n", args...)
}

// retry is like rig.Retry, but gives up as soon as a pod has failed.
func (k *kubernetes) retry(goal string, try func() error) {
	k.t.Helper()
	rig.Retry(k.t, goal, func() error {
		if k.t.Failed() {
			k.t.FailNow()
		}
		return try()
	})
}

// publish updates the names of the Services.
func (k *kubernetes) publish() {
	k.mu.Lock()
	defer k.mu.Unlock()
	z := maps.Clone(k.hosts)
	for _, s := range k.services {
		name := fullName(s.Metadata.Name)
		for _, p := range k.pods {
			if !s.selects(p) {
				continue
			}
			z[name] = append(z[name], p.address)
			if s.Metadata.Name == k.set.Spec.ServiceName {
				z[p.name+"."+name] = []string{p.address}
			}
		}
	}
	k.dns.publish(z)
}

func (s service) selects(p *pod) bool {
	return len(s.Spec.Selector) > 0 && p.hasLabels(s.Spec.Selector) &&
		(s.Spec.PublishNotReadyAddresses || p.readySince.Load() != nil && !p.isTerminating.Load())
}

func (p *pod) hasLabels(selector map[string]string) bool {
	labels := maps.Clone(p.Metadata.Labels)
	labels["statefulset.kubernetes.io/pod-name"] = p.name
	for label, value := range selector {
		if labels[label] != value {
			return false
		}
	}
	return true
}

func (k *kubernetes) change(f func()) {
	k.mu.Lock()
	f()
	k.mu.Unlock()
	k.publish()
}

func (k *kubernetes) ordinals() []int { return slices.Sorted(maps.Keys(k.pods)) }

func (k *kubernetes) start(ordinals ...int) {
	for _, i := range ordinals {
		if k.set.Spec.PodManagementPolicy != "Parallel" && i > 0 {
			k.awaitAvailable(i - 1)
		}
		p := k.newPod(i)
		k.change(func() { k.pods[i] = p })
	}
}

func (k *kubernetes) awaitAvailable(ordinals ...int) {
	for _, i := range ordinals {
		k.retry(fmt.Sprint("the readiness of pod ", i), func() error {
			if k.pods[i] == nil {
				k.t.Fatalf("pod %d cannot become ready, because it has not started", i)
			}
			if since := k.pods[i].readySince.Load(); since == nil || time.Since(*since) < seconds(k.set.Spec.MinReadySeconds, 0) {
				return fmt.Errorf("initialized: %t, ready since: %v, error of the probe: %v", k.pods[i].isInitialized.Load(), since, k.pods[i].lastReadiness.Load())
			}
			return nil
		})
	}
}

// crash ends pods as the loss of their machines does: their connections stay open at the other end.
func (k *kubernetes) crash(ordinals ...int) {
	k.logf("crash the pods %v", ordinals)
	for _, i := range ordinals {
		k.network.disconnect(k.pods[i].link)
	}
	for _, i := range ordinals {
		k.pods[i].stop(syscall.SIGKILL)
		k.change(func() { delete(k.pods, i) })
	}
}

// terminate ends a pod as kubectl delete does.
func (k *kubernetes) terminate(ordinal int) {
	p := k.pods[ordinal]
	k.logf("terminate %s", p.name)
	k.change(func() { p.isTerminating.Store(true) })
	p.stop(syscall.SIGTERM)
	k.network.disconnect(p.link)
	k.change(func() { delete(k.pods, ordinal) })
}

func (k *kubernetes) claimsOf(ordinal int) string {
	return filepath.Join(k.claims, fmt.Sprint(ordinal))
}

func (k *kubernetes) deleteClaims(ordinals ...int) {
	k.logf("delete the volumes of the pods %v", ordinals)
	for _, i := range ordinals {
		rig.Check(k.t, os.RemoveAll(k.claimsOf(i)))
	}
}

// detachClaims gives a pod empty volumes until restore is called.
func (k *kubernetes) detachClaims(ordinal int) (restore func()) {
	k.logf("detach the volumes of pod %d", ordinal)
	claims := k.claimsOf(ordinal)
	rig.Check(k.t, os.Rename(claims, claims+".detached"))
	return func() {
		k.deleteClaims(ordinal)
		rig.Check(k.t, os.Rename(claims+".detached", claims))
	}
}

// apply changes the objects, and leaves the pods alone.
func (k *kubernetes) apply(values ...string) {
	k.logf("upgrade with %v", values)
	next := k.render(values...)
	maps.Copy(next.secrets, k.secrets) // the chart keeps its own with lookup, which helm template lacks
	k.change(func() { k.manifests = next })
	k.startBalancers()
}

// upgrade does the work of helm upgrade and of the StatefulSet controller: it scales, and then replaces outdated pods.
// The controller goes from the last pod to the first, and waits only for the pods that it has passed.
func (k *kubernetes) upgrade(values ...string) {
	k.apply(values...)
	for _, i := range slices.Backward(k.ordinals()) {
		if i >= k.set.Spec.Replicas {
			k.terminate(i)
		}
	}
	for i := range k.set.Spec.Replicas {
		if k.pods[i] == nil {
			k.start(i)
		}
	}
	for _, i := range slices.Backward(k.ordinals()) {
		if !reflect.DeepEqual(k.pods[i].podTemplate, k.set.Spec.Template) {
			k.terminate(i)
			k.start(i)
		}
		k.awaitAvailable(i)
	}
}
