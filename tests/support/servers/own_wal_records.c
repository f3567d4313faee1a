/* An extension like pg_search or VectorChord: it must be preloaded, and has its own WAL records and kind of index. */
#include "postgres.h"

#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/fmgrprotos.h"

PG_MODULE_MAGIC;

#define MANAGER 137

static void redo(XLogReaderState *record) {}
static void describe(StringInfo text, XLogReaderState *record) {}
static const char *identify(uint8 info) { return "RECORD"; }

static const RmgrData manager = {
    .rm_name = "own_wal_records", .rm_redo = redo, .rm_desc = describe, .rm_identify = identify};

void _PG_init(void) {
    if (!process_shared_preload_libraries_in_progress)
        elog(ERROR, "own_wal_records must be loaded via shared_preload_libraries");
    RegisterCustomRmgr(MANAGER, &manager);
}

PG_FUNCTION_INFO_V1(emit);
Datum emit(PG_FUNCTION_ARGS) {
    char payload[8] = "payload";

    XLogBeginInsert();
    XLogRegisterData(payload, sizeof payload);
    XLogFlush(XLogInsert(MANAGER, 0));
    PG_RETURN_VOID();
}

PG_FUNCTION_INFO_V1(handler);
Datum handler(PG_FUNCTION_ARGS) { return hashhandler(fcinfo); }
