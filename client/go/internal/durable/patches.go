package durable

import (
	"context"

	"penstock.internal/penstock/internal/pb"
)

// patches are the answers of Patched.
type patches struct {
	answers  map[string]bool
	unstored map[string]bool
}

func newPatches(response *pb.ReadStepsResponse) patches {
	p := patches{map[string]bool{}, map[string]bool{}}
	for _, name := range response.Patches {
		p.answers[name] = true
	}
	return p
}

func (p *patches) markStored(names []string) {
	for _, name := range names {
		delete(p.unstored, name)
	}
}

// Patched implements penstock.Patched.
func (j *Journal) Patched(ctx context.Context, name string) (_ bool, err error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	b := j.branchOf(ctx)
	if !isValidName(name) {
		j.refuse(name, invalidName)
	}
	if err := j.admit(b); err != nil {
		return false, err
	}
	defer j.unwind(b)
	if j.unlocked(func() { err = j.load() }); err != nil {
		return false, err
	}
	answer, known := j.patches.answers[name]
	if !known {
		answer = j.uncalled() == nil
		if j.patches.answers[name] = answer; answer {
			j.patches.unstored[name] = true
		}
	}
	return answer, nil
}
