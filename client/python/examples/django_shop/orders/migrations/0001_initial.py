from django.db import migrations, models


class Migration(migrations.Migration):
    initial = True

    dependencies = []

    operations = [
        migrations.CreateModel(
            name="Order",
            fields=[
                ("id", models.UUIDField(primary_key=True, serialize=False)),
                ("email", models.EmailField(max_length=254)),
                ("cents", models.PositiveIntegerField()),
                (
                    "receipt",
                    models.CharField(
                        choices=[("pending", "Pending"), ("sent", "Sent"), ("undeliverable", "Undeliverable")],
                        db_index=True,
                        default="pending",
                        max_length=16,
                    ),
                ),
            ],
        ),
    ]
