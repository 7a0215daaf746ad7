package client_test

import "github.com/kcoord/kcoord/api/client"

// startKcoord keeps the examples from showing a function that the package does not export.
var startKcoord = client.StartForExample

func check(err error) {
	if err != nil {
		panic(err)
	}
}
