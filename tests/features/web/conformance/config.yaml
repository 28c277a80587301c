# What the web port supports. The suite leaves out the cases that need anything else, and no others.
features:
  # No HTTP/2 or 3: a proxy in front adds them, and programs that need many calls on a connection use the gRPC port.
  versions: [HTTP_VERSION_1]
  supportsH2c: false
  # No gRPC, which has a port of its own, and no gRPC-Web, whose work Connect does for browsers.
  protocols: [PROTOCOL_CONNECT]
  supportsTrailers: false
  codecs: [CODEC_PROTO, CODEC_JSON]
  # No other compressions: every client has gzip.
  compressions: [COMPRESSION_IDENTITY, COMPRESSION_GZIP]
  # No client or bidirectional streams: ours need both directions at once, which HTTP/1.1 does not give.
  streamTypes: [STREAM_TYPE_UNARY, STREAM_TYPE_SERVER_STREAM]
  supportsHalfDuplexBidiOverHttp1: false
  supportsConnectGet: true
  supportsMessageReceiveLimit: true
  supportsTls: true
  supportsTlsClientCerts: true
