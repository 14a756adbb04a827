// Places groups. The same graph always gets the same picture.

// layout returns a point in the unit square for each group. A pair begins with two positions.
export function layout(count, pairs) {
  const neighbours = Array.from({ length: count }, () => []);
  for (const [a, b] of pairs) {
    neighbours[a].push(b);
    neighbours[b].push(a);
  }
  const points = onCircle(neighbours);
  const smallMesh = count <= 24 && pairs.length > (count * (count - 1)) / 3;
  if (count > 3 && !smallMesh) relax(points, pairs, neighbours);
  for (const axis of ["x", "y"]) {
    const values = points.map((point) => point[axis]), low = Math.min(...values), span = Math.max(...values) - low;
    for (const point of points) point[axis] = span < 1e-6 ? 0.5 : (point[axis] - low) / span;
  }
  return points;
}

// onCircle goes depth first, so that chains and branches start without crossings.
function onCircle(neighbours) {
  const points = new Array(neighbours.length), radius = Math.sqrt(points.length);
  let placed = 0;
  function visit(i) {
    if (points[i]) return;
    const angle = (2 * Math.PI * placed++) / points.length;
    points[i] = { x: radius * Math.sin(angle), y: -radius * Math.cos(angle) };
    neighbours[i].forEach(visit);
  }
  neighbours.forEach((_, i) => visit(i));
  return points;
}

// relax lets groups repel each other, while links and the centre pull them together.
function relax(points, pairs, neighbours) {
  const n = points.length, rounds = Math.min(200, Math.ceil(3e7 / (n * n)));
  for (let round = 0; round < rounds; round++) {
    const fx = Float64Array.from(points, (p) => -0.5 * p.x), fy = Float64Array.from(points, (p) => -0.5 * p.y);
    const push = (a, b, dx, dy) => {
      fx[a] += dx; fy[a] += dy; fx[b] -= dx; fy[b] -= dy;
    };
    for (let a = 0; a < n; a++) {
      for (let b = 0; b < a; b++) {
        const dx = points[a].x - points[b].x, dy = points[a].y - points[b].y, square = dx * dx + dy * dy + 0.01;
        push(a, b, dx / square, dy / square);
      }
    }
    for (const [a, b] of pairs) {
      const strength = 0.7 / Math.min(neighbours[a].length, neighbours[b].length);
      push(a, b, strength * (points[b].x - points[a].x), strength * (points[b].y - points[a].y));
    }
    const longest = (Math.sqrt(n) / 6) * (1 - round / rounds) ** 2;
    points.forEach((point, i) => {
      const step = Math.min(0.2, longest / (Math.hypot(fx[i], fy[i]) || 1));
      point.x += fx[i] * step;
      point.y += fy[i] * step;
    });
  }
}
