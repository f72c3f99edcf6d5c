// Package sdkenv knows the environment variables by which Jobs of the Python and Node.js SDKs finds a broker if
// it is given no URL. Its functions are pure.
package sdkenv
