// Package web serves the read-only page on the HTTP port.
//
// The page has no rights of its own. It passes the visitor's token and certificate to the admin API with each call, and
// access.go adds the rules that the admin API gets from its address and its TLS. The only state is a cache of downgrade
// plans, which all visitors share, because everyone who may read sees everything.
//
// The page does not judge groups. It shows the findings of the admin API, so that it agrees with the commands and the metrics.
//
// A view is one of the page's screens, and a visitor is the person in front of it. Each view is complete HTML. For an update,
// the script fetches the same URL again and applies the differences. It also puts the browser's time zone into a cookie,
// because the server formats all times.
//
// Clients choose most names. Templates pass them through the template "name" or the function text, and commands come
// from package shell. A name is never a part of a URL's path, because browsers would resolve "..".
package web
