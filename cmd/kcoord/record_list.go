package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"
	"unicode/utf8"

	"github.com/alecthomas/kong"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

type recordListCommand struct {
	Group           *string `placeholder:"NAME" help:"Print the records of this group, including its offsets."`
	TransactionalID *string `placeholder:"NAME" help:"Print the record of this transactional id."`
	cli.AdminFlags

	Name *string `arg:"" optional:""` // accepted only so that the error can show the right command
}

// BeforeReset hides the argument Name from the help, because kong ignores the struct tag "hidden" on positional arguments.
func (*recordListCommand) BeforeReset(call *kong.Context) error {
	call.Selected().Positional = nil
	return nil
}

// Run prints a line for each record.
func (l *recordListCommand) Run(ctx context.Context) error {
	req := &adminpb.ListRecordsRequest{Group: l.Group, TransactionalId: l.TransactionalID}
	switch {
	case l.Name != nil:
		return usererror.Errorf("%q needs a flag: run `%s` or `%s`", *l.Name,
			shell.Command("kcoord record list --group %s", *l.Name), shell.Command("kcoord record list --transactional-id %s", *l.Name))
	case (l.Group == nil) == (l.TransactionalID == nil):
		return usererror.Errorf("set either --group NAME or --transactional-id NAME")
	}
	if name := req.GetGroup() + req.GetTransactionalId(); !utf8.ValidString(name) {
		return usererror.Errorf("%q is not UTF-8: use the name that kcoord groups list or kcoord txns list shows", name)
	}
	return l.StreamAPI(ctx, func(ctx context.Context, api cli.API) error {
		printed, err := printRecords(ctx, api, req)
		if err != nil && printed > 0 {
			return fmt.Errorf("the list is incomplete after %d records: %s", printed, status.Convert(err).Message())
		}
		return err
	})
}

// printRecords prints the records that the server streams. The wait for each response has a timeout. The whole call has none,
// because stdout may be slow.
func printRecords(ctx context.Context, api cli.API, req *adminpb.ListRecordsRequest) (printed int, _ error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(cli.CallTimeout, cancel)
	defer timeout.Stop()
	stream, err := api.ListRecords(ctx, req)
	if err != nil {
		return 0, err
	}
	out := bufio.NewWriter(os.Stdout)
	lines := json.NewEncoder(table.JSON(out))
	lines.SetEscapeHTML(false)
	for {
		resp, err := stream.Recv()
		isLate := !timeout.Stop()
		switch {
		case errors.Is(err, io.EOF):
			return printed, nil
		case isLate:
			return printed, status.Error(codes.DeadlineExceeded, "kcoord does not respond")
		case err != nil:
			return printed, err
		}
		for _, r := range resp.GetRecords() {
			if err := lines.Encode(cli.NewRecordLine(r, req.TransactionalId != nil)); err != nil {
				return printed, err
			}
		}
		if err := out.Flush(); err != nil {
			return printed, err
		}
		printed += len(resp.GetRecords())
		timeout.Reset(cli.CallTimeout)
	}
}
