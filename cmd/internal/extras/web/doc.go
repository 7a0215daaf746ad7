// Package web serves the read-only page on the HTTP port.
//
// The page has no rights of its own. It passes the visitor's token and certificate to the admin API with each call. Package
// httpaccess also applies the restrictions that follow from the admin API's address and TLS settings. The only state is a cache
// of downgrade plans. All visitors share that cache, because everyone who may read sees everything.
//
// The page does not judge groups. It shows the findings of the admin API, so that it agrees with the commands and the metrics.
//
// A view is one of the page's screens, and a visitor is the person in front of it. Each view is complete HTML. To update a view,
// the page's JavaScript fetches the same URL again and applies the differences. It also puts the browser's time zone into a
// cookie, because the server formats all times.
//
// Kafka clients choose most of the names on the page, so names must be escaped. Templates pass them through the template "name"
// or the function text, and package shell builds the commands. A name is never a part of a URL's path, because browsers would
// resolve "..".
package web
