package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Command of scripts for old clients:
//
//	request CLIENT-ID API VERSION  send an empty request on a new connection, and print "answered" or "closed". The
//	                               connection stays open until the script ends

func sendRequest(ts *testscript.TestScript, _ bool, args []string) {
	req := map[string]kmsg.Request{
		"Produce": &kmsg.ProduceRequest{Acks: 1}, "Fetch": kmsg.NewPtrFetchRequest(), "OffsetFetch": &kmsg.OffsetFetchRequest{Group: "g"},
	}[args[1]]
	req.SetVersion(int16(parseNumber(ts, args[2])))
	nc, err := net.Dial("tcp", ts.Getenv("KAFKA"))
	ts.Check(err)
	ts.Defer(func() { nc.Close() })
	ts.Check(nc.SetDeadline(time.Now().Add(patience)))
	_, err = nc.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(args[0])).AppendRequest(nil, req, 1))
	ts.Check(err)
	switch _, err := nc.Read(make([]byte, 1024)); {
	case err == nil:
		fmt.Fprintln(ts.Stdout(), "answered")
	case errors.Is(err, os.ErrDeadlineExceeded):
		ts.Check(err)
	default:
		fmt.Fprintln(ts.Stdout(), "closed")
	}
}
