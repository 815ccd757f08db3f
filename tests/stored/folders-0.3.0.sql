BEGIN TRANSACTION;
CREATE TABLE files (name blob primary key, stamp, size, mtime, term, tick, origin) without rowid;
INSERT INTO "files" VALUES(X'2F7372762F73686F702F70616765','12:34',5,1800000000.5,'a1',17,'');
CREATE TABLE notes (id integer primary key, text);
INSERT INTO "notes" VALUES(1,'{"record": "primary=n1 standbys=n2 mode=async database=7301 era=2 serial=5", "scope": "5f1c", "position": [2, 5, 1, 17], "history": {"a1": 17}, "mounts": ["/srv"], "leading": true}');
COMMIT;
