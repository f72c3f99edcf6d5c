// Package appconfig generates a configuration for an existing Celery or Dramatiq application. It
// reads the application's broker, queues and settings, and writes the equivalent magne.yaml.
// [Declarations] makes the pools declare their queues as the application does. [Program] does the same
// for a worker program that uses one of our own SDKs.
package appconfig
