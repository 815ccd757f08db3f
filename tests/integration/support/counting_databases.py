"""Applications that count in an embedded database, and the check that a copy has a prefix of their commits.

    counting_databases.py write KIND FOLDER RATE     checks, commits for ever, and prints the number of each commit
    counting_databases.py check KIND FOLDER          prints the number of the last commit, or fails
    counting_databases.py fill KIND FOLDER MEGABYTES

Commit N adds row N, rewrites slot N % SLOTS, and sets the counter. So a mixture of two states shows. Only the standard
library is used, because the nodes of a lab run this file with the system's Python.
"""

import ctypes
import hashlib
import itertools
import os
import sqlite3
import sys
import time
from pathlib import Path

SLOTS, SLOT_BYTES = 97, 3000
FILLER_BYTES = 1 << 16
LMDB, LEVELDB = (f"/usr/lib/{os.uname().machine}-linux-gnu/{each}" for each in ("liblmdb.so.0", "libleveldb.so.1d"))


def value_of(number):
    return b"%d " % number + hashlib.shake_128(b"%d" % number).digest(SLOT_BYTES)


class Sqlite:
    def __init__(self, folder, mode):
        # No timeout: a lock of anybody else is an error at once.
        self._database = sqlite3.connect(f"{folder}/rows.db", isolation_level=None, timeout=0)
        self._database.executescript(
            f"pragma journal_mode={mode}; create table if not exists pairs (key blob primary key, value)"
        )

    def put(self, pairs):
        self._database.execute("begin")
        self._database.executemany("replace into pairs values (?, ?)", pairs.items())
        self._database.execute("commit")

    def get(self, key):
        return next(
            (value for (value,) in self._database.execute("select value from pairs where key = ?", [key])), None
        )

    def check(self):
        assert self._database.execute("pragma integrity_check").fetchall() == [("ok",)]


class Value(ctypes.Structure):
    _fields_ = (("size", ctypes.c_size_t), ("data", ctypes.c_void_p))

    @classmethod
    def of(cls, data):
        return ctypes.byref(cls(len(data), ctypes.cast(data, ctypes.c_void_p)))


class Lmdb:
    WRITEMAP, READ_ONLY = 0x80000, 0x20000

    def __init__(self, folder, flags):
        self._library, self._env, self._table = ctypes.CDLL(LMDB), ctypes.c_void_p(), ctypes.c_uint()
        self._call("env_create", ctypes.byref(self._env))
        self._call("env_set_mapsize", self._env, ctypes.c_size_t(4 << 30))
        self._call("env_open", self._env, os.fsencode(folder), flags, 0o600)

    def _call(self, name, *arguments):
        assert not (code := getattr(self._library, f"mdb_{name}")(*arguments)), f"mdb_{name} has returned {code}"

    def _begin(self, flags):
        transaction = ctypes.c_void_p()
        self._call("txn_begin", self._env, None, flags, ctypes.byref(transaction))
        self._call("dbi_open", transaction, None, 0, ctypes.byref(self._table))
        return transaction

    def put(self, pairs):
        transaction = self._begin(0)
        for key, value in pairs.items():
            self._call("put", transaction, self._table, Value.of(key), Value.of(value), 0)
        self._call("txn_commit", transaction)

    def get(self, key):
        transaction, found = self._begin(self.READ_ONLY), Value()
        code = self._library.mdb_get(transaction, self._table, Value.of(key), ctypes.byref(found))
        value = None if code else ctypes.string_at(found.data, found.size)
        self._library.mdb_txn_abort(transaction)
        return value

    def check(self):
        pass


class LevelDb:
    def __init__(self, folder):
        self._library = ctypes.CDLL(LEVELDB)
        options, self._writing = self._new("options_create"), self._new("writeoptions_create")
        self._reading = self._new("readoptions_create")
        self._library.leveldb_options_set_create_if_missing(options, 1)
        self._library.leveldb_options_set_paranoid_checks(options, 1)
        self._library.leveldb_options_set_write_buffer_size(options, ctypes.c_size_t(1 << 19))  # It compacts often.
        self._library.leveldb_writeoptions_set_sync(self._writing, 1)
        self._library.leveldb_readoptions_set_verify_checksums(self._reading, 1)
        self._database = self._checked("open", options, os.fsencode(folder))

    def _new(self, name, *arguments):
        function = getattr(self._library, f"leveldb_{name}")
        function.restype = ctypes.c_void_p
        return ctypes.c_void_p(function(*arguments))

    def _checked(self, name, *arguments):
        error = ctypes.c_char_p()
        result = self._new(name, *arguments, ctypes.byref(error))
        assert error.value is None, error.value
        return result

    def put(self, pairs):
        batch = self._new("writebatch_create")
        for key, value in pairs.items():
            self._new("writebatch_put", batch, key, ctypes.c_size_t(len(key)), value, ctypes.c_size_t(len(value)))
        self._checked("write", self._database, self._writing, batch)
        self._new("writebatch_destroy", batch)

    def get(self, key):
        size = ctypes.c_size_t()
        found = self._checked("get", self._database, self._reading, key, ctypes.c_size_t(len(key)), ctypes.byref(size))
        return ctypes.string_at(found, size.value) if found else None

    def check(self):
        pass


KINDS = {
    "wal": lambda folder: Sqlite(folder, "wal"),
    "journal": lambda folder: Sqlite(folder, "delete"),
    "lmdb": lambda folder: Lmdb(folder, 0),
    "mapped": lambda folder: Lmdb(folder, Lmdb.WRITEMAP),
    "leveldb": LevelDb,
}
HEADS = {"wal": "rows.db", "journal": "rows.db", "lmdb": "data.mdb", "mapped": "data.mdb", "leveldb": "CURRENT"}
"""The file by which each kind is recognised."""


def commit(database, number):
    database.put({b"last": b"%d" % number, b"row %09d" % number: b"x", b"slot %d" % (number % SLOTS): value_of(number)})


def write(database, rate):
    last, began = check(database), time.monotonic()
    for step, number in enumerate(itertools.count(last + 1)):
        before = time.monotonic()
        commit(database, number)
        sys.stdout.write(f"{number} {before} {time.monotonic()}\n")
        sys.stdout.flush()
        if rate:
            time.sleep(max(0, began + step / rate - time.monotonic()))


def check(database):
    database.check()
    last = int(database.get(b"last") or 0)
    assert all(database.get(b"row %09d" % number) for number in range(1, last + 1)), "a row is missing"
    assert not any(database.get(b"row %09d" % number) for number in range(last + 1, last + 200)), "a row is too new"
    for number in range(max(1, last - SLOTS + 1), last + 1):
        assert database.get(b"slot %d" % (number % SLOTS)) == value_of(number), f"slot {number} is of another state"
    return last


def fill(database, megabytes):
    for step in range(megabytes):
        database.put({b"filler %d %d" % (step, each): os.urandom(FILLER_BYTES) for each in range(15)})


if __name__ == "__main__":
    verb, kind, folder, *more = sys.argv[1:]
    Path(folder).mkdir(exist_ok=True)
    result = {"write": write, "check": check, "fill": fill}[verb](KINDS[kind](folder), *map(int, more))
    sys.stdout.write(f"{result}\n")
