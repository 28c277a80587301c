package spool

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// BlockBytes is the unit in which files count toward the size limit.
const BlockBytes = 4096

const (
	magic       = "PSTKSPL1"
	headerBytes = len(magic) + sha256.Size
)

var namePattern = regexp.MustCompile(`^([0-9]{20})-[0-9a-f]{32}-([0-9]{1,10})\.task$`)

// A file is what the name of a spool file says about it.
type file struct {
	name     string
	sequence uint64
	size     int64
}

func newFile(sequence uint64, requestID string, size int64) file {
	return file{fmt.Sprintf("%020d-%s-%d.task", sequence, requestID, size), sequence, size}
}

func parseName(name string) (file, bool) {
	match := namePattern.FindStringSubmatch(name)
	if match == nil {
		return file{}, false
	}
	// The only possible error is a sequence out of range, which ParseUint clamps.
	sequence, _ := strconv.ParseUint(match[1], 10, 64)
	size, _ := strconv.ParseInt(match[2], 10, 64)
	return file{name, sequence, size}, true
}

func roundUp(size int64) int64 { return (size + BlockBytes - 1) / BlockBytes * BlockBytes }

func totalBytes(files []file) (total int64) {
	for _, f := range files {
		total += roundUp(f.size)
	}
	return total
}

func encode(request *pb.EnqueueManyRequest) ([]byte, error) {
	body, err := proto.Marshal(request)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	checksum := sha256.Sum256(body)
	return slices.Concat([]byte(magic), checksum[:], body), nil
}

func decode(content []byte) (*pb.EnqueueManyRequest, error) {
	if len(content) < headerBytes || !bytes.HasPrefix(content, []byte(magic)) {
		return nil, status.Error(codes.DataLoss, "the file is corrupt: invalid header")
	}
	body := content[headerBytes:]
	if checksum := sha256.Sum256(body); !bytes.Equal(checksum[:], content[len(magic):headerBytes]) {
		return nil, status.Error(codes.DataLoss, "the file is corrupt: checksum mismatch")
	}
	request := &pb.EnqueueManyRequest{}
	if err := proto.Unmarshal(body, request); err != nil {
		return nil, status.Errorf(codes.DataLoss, "the file is corrupt: %v", err)
	}
	return request, nil
}
