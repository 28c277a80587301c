#!/usr/bin/python3
"""The ORM recipes of the TypeScript outbox page, through real ORMs, databases and the relay."""

import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest
from contextlib import ExitStack
from pathlib import Path

from databases import Database, MariaDb, Postgres
from harness.paths import ROOT
from relay_case import RelayCase, payload_of

LIBRARY = ROOT / "client/typescript"
PACKAGES = [
    *(f"{name}@7.10.1" for name in ("prisma", "@prisma/client", "@prisma/adapter-pg", "@prisma/adapter-mariadb")),
    *("drizzle-orm@0.45.4", "knex@3.3.0", "kysely@0.29.10", "typeorm@1.1.4", "mysql2@3.27.0", "pg@8.23.1"),
]
# Prisma then downloads no engines and sends no telemetry. The generated client needs no engine.
OFFLINE = {"CHECKPOINT_DISABLE": "1", "PRISMA_SCHEMA_ENGINE_BINARY": "/bin/true"}
PRISMA_SCHEMA = """
generator client {
  provider = "prisma-client-js"
}
datasource db {
  provider = "PROVIDER"
}
model orders {
  id Int @id
}
model penstock_outbox {
  id BigInt @id @default(autoincrement())
  uid String
  queue String
  type String
  payload Bytes?
  options String?
}
"""
ROW_FITS_PRISMA = """
import type { PrismaClient } from '@prisma/client';
import type { OutboxRow } from 'penstock-queue';
export const insert = (db: PrismaClient, data: OutboxRow) => db.penstock_outbox.create({ data });
"""


class Orms(RelayCase):
    project: Path

    @classmethod
    def setUpClass(cls) -> None:
        super().setUpClass()
        cls.project = Path(cls.enterClassContext(tempfile.TemporaryDirectory(prefix="penstock_orms_")))
        cls.execute(LIBRARY / "check", "driver")
        cls.execute("npm", "install", "--prefix=.", "--no-audit", "--no-fund", "--ignore-scripts", *PACKAGES)
        page = (LIBRARY.parents[1] / "docs/guides/outbox.md").read_text()
        (cls.project / "recipes").mkdir()
        for name, code in re.findall(r"```typescript\n// (\S+)\n(.*?)```", page, re.DOTALL):
            (cls.project / "recipes" / name).write_text(code)
        (cls.project / "row.ts").write_text(ROW_FITS_PRISMA)
        options = {"typeRoots": [str(LIBRARY / "node_modules/@types")]}
        config = {"extends": str(LIBRARY / "tsconfig.json"), "compilerOptions": options, "include": ["**/*.ts"]}
        (cls.project / "tsconfig.json").write_text(json.dumps(config))
        shutil.copy(Path(__file__).with_name("producers") / "orms.mjs", cls.project)
        flags = ["--bundle", "--platform=node", "--format=esm", "--packages=external", "--outfile=main.mjs"]
        cls.execute(LIBRARY / "node_modules/.bin/esbuild", "orms.mjs", *flags)

    @classmethod
    def execute(cls, *command: str | Path, **variables: str) -> None:
        subprocess.run(command, cwd=cls.project, env=os.environ | OFFLINE | variables, check=True)

    def run_recipes(self, kind: type[Database], provider: str) -> None:
        (self.project / "schema.prisma").write_text(PRISMA_SCHEMA.replace("PROVIDER", provider))
        self.execute("node_modules/.bin/prisma", "generate", "--no-hints")
        self.on_disk()
        database = kind(self.enterContext(ExitStack()))
        database.create()
        database.run("CREATE TABLE orders (id integer PRIMARY KEY)")
        self.relay(database.source())
        for orm in ("prisma", "drizzle", "knex", "kysely", "typeorm"):
            with self.subTest(orm):
                database.run("DELETE FROM orders")
                self.execute("node", "main.mjs", orm, database.url, PENSTOCK_ENDPOINT=self.endpoint)
                database.await_pending()
                self.assertEqual(database.errors(), [])
                [receipt], [binary] = self.consume(1, "mail"), self.consume(1)
                self.assertEqual(payload_of(receipt), b'{"order":42}')
                self.assertEqual((payload_of(binary), binary["group"]), (bytes(range(256)), "é😀'\\?"))
                self.assert_empty("mail")
                self.assertEqual([int(payload_of(spec)) for spec in self.consume(259, "bulk")], list(range(259)))

    def test_postgres_and_the_types(self) -> None:
        self.run_recipes(Postgres, "postgresql")
        self.execute("node", LIBRARY / "node_modules/typescript-7/bin/tsc", "--project", ".")

    def test_mariadb(self) -> None:
        self.run_recipes(MariaDb, "mysql")


if __name__ == "__main__":
    unittest.main()
