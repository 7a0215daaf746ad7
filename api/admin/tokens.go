package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

// Tokens is a file with one line "ROLE NAME TOKEN-HASH" for each token. It is safe for concurrent use.
type Tokens struct {
	file string

	mu     sync.Mutex
	byHash map[tokenHash]token
	// hadWriter is true if any token has had the role "write" since kcoord started. While hadWriter is false, the operators of
	// this machine may call the API without a token. Once true, it stays true until a restart, so that a revoked token or an
	// unreadable file does not give them that access back.
	hadWriter bool
}

type tokenHash = [sha256.Size]byte

type token struct {
	identity
	valid  context.Context // ends when the token's line is removed or changed
	revoke context.CancelFunc
}

// NewToken returns a random token and its line for the file.
func NewToken(role, name string) (secret, line string, err error) {
	secret = "kcoord_" + rand.Text()
	line = fmt.Sprintf("%s %s %x", role, name, sha256.Sum256([]byte(secret)))
	if _, id, err := parseTokenLine(line); err != nil || id.principal != tokenPrincipal+name {
		return "", "", errors.New("a token needs the role read or write, and a name without spaces")
	}
	return secret, line, nil
}

// OpenTokens reads a file of tokens.
func OpenTokens(file string) (*Tokens, error) {
	t := &Tokens{file: file}
	if _, err := t.Reload(); err != nil {
		return nil, err
	}
	return t, nil
}

// Reload reads the file again. If some lines are invalid, it still applies the others. Otherwise a typo would keep a
// removed token working.
func (t *Tokens) Reload() (changed bool, err error) {
	listed, err := readTokens(t.file)
	t.mu.Lock()
	defer t.mu.Unlock()
	next := map[tokenHash]token{}
	for hash, old := range t.byHash {
		if listed[hash] == old.identity {
			next[hash] = old
		} else {
			old.revoke()
			changed = true
		}
	}
	for hash, id := range listed {
		t.hadWriter = t.hadWriter || id.mayWrite
		if _, isKept := next[hash]; !isKept {
			valid, revoke := context.WithCancel(context.Background())
			next[hash], changed = token{id, valid, revoke}, true
		}
	}
	t.byHash = next
	return changed, err
}

// find looks up a token. Its timing depends only on hashes, so it reveals nothing about the secrets.
func (t *Tokens) find(secret string) (token, bool) {
	hash := sha256.Sum256([]byte(secret))
	t.mu.Lock()
	defer t.mu.Unlock()
	found, ok := t.byHash[hash]
	return found, ok
}

// HasWriter reports whether any token has had the role "write" at any time since kcoord started.
func (t *Tokens) HasWriter() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hadWriter
}

// readTokens returns the valid lines and the first error. Errors never quote a line: it may contain a token by mistake.
func readTokens(file string) (listed map[tokenHash]identity, first error) {
	text, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("admin.tokens.file: %w", err)
	}
	listed = map[tokenHash]identity{}
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		hash, id, err := parseTokenLine(line)
		if _, isDuplicate := listed[hash]; err == nil && isDuplicate {
			err = errors.New("an earlier line has the same token: remove one of them")
		}
		if err == nil {
			listed[hash] = id
		} else if first == nil {
			first = fmt.Errorf("admin.tokens.file %s line %d: %w", file, i+1, err)
		}
	}
	return listed, first
}

// tokenPrincipal precedes a token's name in the log, to distinguish it from a user of Kafka.
const tokenPrincipal = "Token:"

func parseTokenLine(line string) (tokenHash, identity, error) {
	fields := strings.Fields(strings.TrimSuffix(line, " -")) // sha256sum appends "-" to the hash of its input
	if len(fields) != 3 || fields[0] != "read" && fields[0] != "write" {
		return tokenHash{}, identity{}, errors.New("use the form ROLE NAME TOKEN-HASH, with the role read or write")
	}
	hash, err := hex.DecodeString(strings.TrimPrefix(fields[2], "sha256:"))
	if err != nil || len(hash) != sha256.Size {
		return tokenHash{}, identity{}, errors.New("the hash must be the token's SHA-256 in 64 hexadecimal digits (see kcoord token create)")
	}
	return tokenHash(hash), identity{principal: tokenPrincipal + fields[1], mayWrite: fields[0] == "write"}, nil
}
