package penstock

import "penstock.internal/penstock/internal/pb"

// Version of this library, which is Penstock's.
const Version = pb.Version
