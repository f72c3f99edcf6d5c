// Package workdir separates code from data when an instance is started through a symbolic link, such as
// /srv/shop/current. A deployment points that link at a new release. The code and the configuration then
// follow the link, and the data stays where it is.
package workdir
