from django.db import models


class Receipt(models.TextChoices):
    PENDING = "pending"
    SENT = "sent"
    UNDELIVERABLE = "undeliverable"


class Order(models.Model):
    id = models.UUIDField(primary_key=True)
    email = models.EmailField()
    cents = models.PositiveIntegerField()
    # Commits with the order, so the database knows of a missing receipt even if its enqueue is lost.
    receipt = models.CharField(max_length=16, choices=Receipt, default=Receipt.PENDING, db_index=True)
