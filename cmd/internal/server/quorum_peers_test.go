package server

import (
	"testing"

	"github.com/kcoord/kcoord/internal/nodekey"
	"github.com/kcoord/kcoord/storage/quorum"
)

func TestOnlyOlderReleasesLackAKey(t *testing.T) {
	current, unregistered := quorum.Member{Info: info{Port: 1, Key: nodekey.Own()}.encode()}, quorum.Member{}
	if voters := []quorum.Member{unregistered, current}; !hasKey(voters, nodekey.Own()) || hasKey(voters, "") || hasKey(voters, "other") {
		t.Error("a quorum of this release must accept exactly its own keys")
	}
	if older := (quorum.Member{Info: []byte(`{"host":"h","port":1,"level":2}`)}); !hasKey([]quorum.Member{current, older}, "") {
		t.Error("the requests of an older release are not accepted")
	}
}
