package config

import "testing"

func TestMirrorRateRisesUnlessSet(t *testing.T) {
	unset, set := load(t, Sources{}), load(t, Sources{Env: []string{"KCOORD_OFFSETS_MIRROR_GROUPS_PER_SECOND=250"}})
	reloaded, _ := unset.Reload(set)
	if !unset.Mirror.RateMayRise || set.Mirror.RateMayRise || reloaded.Mirror.RateMayRise {
		t.Errorf("not set: %+v; set to the default: %+v; after a reload: %+v", unset.Mirror, set.Mirror, reloaded.Mirror)
	}
}
