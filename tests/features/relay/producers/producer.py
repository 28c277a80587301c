"""producer.py DRIVER URL: rolls one task back, commits another, and prints its uid."""

import asyncio
import sys
from importlib import import_module
from typing import Any

# These exist only in the environment that build_producers creates.
penstock, sql = import_module("penstock"), import_module("sqlalchemy")
TASK = penstock.NewTask("q", "t", bytes(range(256)), group="é😀'\\", headers={"note": "\0"}, priority=0)


def produce(tx: Any) -> None:
    penstock.enqueue_in(tx, TASK)
    tx.rollback()
    print(penstock.enqueue_in(tx, TASK))
    tx.commit()


async def produce_async_session(url: str) -> None:
    extension = import_module("sqlalchemy.ext.asyncio")
    engine = extension.create_async_engine(url)
    async with extension.AsyncSession(engine) as session:
        await penstock.aenqueue_in(session, TASK)
        await session.rollback()
        print(await penstock.aenqueue_in(session, TASK))
        await session.commit()
    await engine.dispose()


async def produce_asyncpg(url: str) -> None:
    async with import_module("asyncpg").create_pool(url, min_size=1) as pool, pool.acquire() as connection:
        for end in ("ROLLBACK", "COMMIT"):
            await connection.execute("BEGIN")
            uid = await penstock.aenqueue_in(connection, TASK)
            await connection.execute(end)
    print(uid)


def main(driver: str, url: str) -> None:
    if driver == "asyncpg":
        asyncio.run(produce_asyncpg(url))
    elif driver == "async-session":
        asyncio.run(produce_async_session(url))
    elif driver == "session":
        produce(import_module("sqlalchemy.orm").Session(sql.create_engine(url)))
    else:
        pooled = sql.create_engine(url).raw_connection()
        produce(pooled.dbapi_connection)


if __name__ == "__main__":
    main(*sys.argv[1:])
