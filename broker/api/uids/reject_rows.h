#ifndef PENSTOCK_BROKER_API_UIDS_REJECT_ROWS_H_
#define PENSTOCK_BROKER_API_UIDS_REJECT_ROWS_H_

#include "broker/api/methods.h"

namespace penstock::broker::uids {

Method RejectRowsMethod();

}  // namespace penstock::broker::uids

#endif  // PENSTOCK_BROKER_API_UIDS_REJECT_ROWS_H_
