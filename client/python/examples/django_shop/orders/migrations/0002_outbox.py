from pathlib import Path

from django.db import migrations

# The output of `penstock-relay schema postgres`.
SCHEMA = Path(__file__).with_suffix(".sql").read_text()


class Migration(migrations.Migration):
    dependencies = [("orders", "0001_initial")]

    operations = [migrations.RunSQL(SCHEMA, reverse_sql="DROP TABLE penstock_outbox, penstock_outbox_source")]
