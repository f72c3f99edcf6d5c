// Package framework generates a configuration for an existing Celery or Dramatiq application. It
// reads the application's broker, queues and settings, and writes the equivalent magne.yaml.
package framework
