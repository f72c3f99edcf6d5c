DEBUG = True
SECRET_KEY = "only for this example"
ROOT_URLCONF = "mysite.urls"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "magne_actors.django", "accounts"]
# The outbox relay also writes to the file.
SQLITE = {"init_command": "PRAGMA journal_mode=WAL", "transaction_mode": "IMMEDIATE"}
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3", "OPTIONS": SQLITE}}
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
