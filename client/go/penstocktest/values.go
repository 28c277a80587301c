package penstocktest

import (
	"cmp"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"penstock.internal/penstock/internal/pb"
)

// show serves GetWorkflow. Unlike a broker, it never shortens a value.
func (j *journal) show(request *pb.GetWorkflowRequest, response proto.Message) error {
	view := func(value *pb.StepValue) *pb.ValueView {
		if !request.IncludeValues {
			return nil
		}
		data := value.GetData()
		return &pb.ValueView{Extent: pb.ValueView_EXTENT_COMPLETE, Data: data, ContentType: value.GetContentType(), Size: uint32(len(data))}
	}
	selects := func(name string) bool { return cmp.Or(request.Step, name) == name }
	info := &pb.GetWorkflowResponse{Ending: j.ending}
	for _, one := range j.steps {
		if !selects(one.Name) {
			continue
		}
		shown := proto.Clone(one.Step).(*pb.Step)
		if one.State == stepCompleted && !one.TimedOut && one.Kind != pb.StepKind_STEP_KIND_SLEEP && one.Kind != pb.StepKind_STEP_KIND_MAP {
			shown.Value = view(one.Result)
		}
		info.Steps = append(info.Steps, shown)
	}
	for _, signal := range j.signals {
		if selects(signal.Name) {
			info.UnreadSignals = append(info.UnreadSignals, &pb.GetWorkflowResponse_UnreadSignal{Name: signal.Name, Value: view(signal.Value)})
		}
	}
	if request.Step != "" && len(info.Steps)+len(info.UnreadSignals) == 0 {
		return status.Errorf(codes.NotFound, "task %s has no step %q", request.TaskId, request.Step)
	}
	proto.Merge(response, info)
	return nil
}
