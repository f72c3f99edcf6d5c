// Package sdkfiles prepares the embedded SDKs for use: it installs the Python package in a cache, and packs the
// npm package.
package sdkfiles
