package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

type tokenCommand struct {
	Create tokenCreateCommand `cmd:"" help:"Print a new token, and add its hash to a file. Commands read the token from KCOORD_TOKEN."`
}

type tokenCreateCommand struct {
	Role string `arg:"" enum:"read,write" help:"Role of the token: read or write. A read token can make plans, but cannot apply them."`
	Name string `arg:"" help:"Name of the token's owner, shown in audit lines."`
	File string `required:"" placeholder:"FILE" help:"Token file (the setting admin.tokens.file). It is created if necessary."`
}

// Run prints only the token, so that scripts can capture it.
func (t *tokenCreateCommand) Run() error {
	secret, line, err := admin.NewToken(t.Role, t.Name)
	if err != nil {
		return usererror.Mark(err)
	}
	old, err := textfile.Settings.ReadFile(t.File)
	isNew := errors.Is(err, fs.ErrNotExist)
	if textfile.IsExceeded(err) { // ignore other errors of the read, because a missing or unreadable file may still be writable
		return usererror.Errorf("cannot add the token: %w", err)
	}
	if len(old) > 0 { // append only to a token file: a new line would damage any other file, such as a backup
		if _, err := admin.OpenTokens(t.File); err != nil {
			return usererror.Errorf("cannot add the token: %w", err)
		}
	}
	if bytes.IndexByte(old, 0) >= 0 { // a line in UTF-8 would damage a file in UTF-16
		return usererror.Errorf("cannot add the token, because %s is not in UTF-8: save it in this encoding", t.File)
	}
	if text := textfile.Decode(old); text != "" && !strings.HasSuffix(text, "\n") {
		line = "\n" + line
	}
	f, err := os.OpenFile(t.File, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err == nil && isNew { // let all users read the file: kcoord may run as another user, and hashes of random tokens are not secret
		_ = f.Chmod(0o644) // some file systems have no modes
	}
	if err == nil {
		_, err = f.WriteString(line + "\n")
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		return usererror.Errorf("cannot add the token: %w", err)
	}
	_, err = fmt.Println(secret)
	return err
}
