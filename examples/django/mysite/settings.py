DEBUG = True
SECRET_KEY = "only for this example"
ROOT_URLCONF = "mysite.urls"
INSTALLED_APPS = ["django.contrib.auth", "django.contrib.contenttypes", "magne_actors.django", "accounts"]
SQLITE = {"init_command": "PRAGMA journal_mode=WAL", "transaction_mode": "IMMEDIATE"}  # the outbox relay also writes to the file
DATABASES = {"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3", "OPTIONS": SQLITE}}
EMAIL_BACKEND = "django.core.mail.backends.console.EmailBackend"
