"""An app that test_django_example.py adds to examples/django_shop."""
