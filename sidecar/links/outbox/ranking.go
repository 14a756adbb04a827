package outbox

import "container/heap"

// rank is embedded in what a ranking orders.
type rank struct {
	weight int
	index  int
}

func (r *rank) place() *rank { return r }

// ranking keeps its heaviest item first. Its exported methods are those of heap.Interface.
type ranking[T interface{ place() *rank }] []T

func (r *ranking[T]) add(item T)    { heap.Push(r, item) }
func (r *ranking[T]) remove(item T) { heap.Remove(r, item.place().index) }

func (r *ranking[T]) setWeight(item T, weight int) {
	item.place().weight = weight
	heap.Fix(r, item.place().index)
}

func (r ranking[T]) Len() int           { return len(r) }
func (r ranking[T]) Less(i, j int) bool { return r[i].place().weight > r[j].place().weight }

func (r ranking[T]) Swap(i, j int) {
	r[i], r[j] = r[j], r[i]
	r[i].place().index, r[j].place().index = i, j
}

func (r *ranking[T]) Push(item any) {
	item.(T).place().index = len(*r)
	*r = append(*r, item.(T))
}

func (r *ranking[T]) Pop() any {
	last := len(*r) - 1
	item := (*r)[last]
	clear((*r)[last:])
	*r = (*r)[:last]
	return item
}
