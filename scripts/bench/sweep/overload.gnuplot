# Plots bench-overload.py, which defines `names` and `$points`: offered and acknowledged records/s, p50 and p99, in one block for each build.
set terminal svg size 900,380 font "sans-serif,13" background "white"
set multiplot layout 1,2 title "40 producers, batches of one record, 1,000 partitions"
set xlabel "offered load, 1,000 records/s"
set logscale x
set xtics (1, 2, 5, 10, 20, 40, 100)
set autoscale xfix
set grid
set key left top Left reverse
color(at) = word("#0072b2 #d55e00 #009e73", (at - 1) % 3 + 1)
set ylabel "acknowledged, 1,000 records/s"
set yrange [0:*]
plot for [at = 1:words(names)] $points index at - 1 using ($1 / 1000):($2 / 1000) with linespoints \
    linewidth 2 pointtype 3 + 2 * at pointsize 0.6 linecolor rgb color(at) title word(names, at) noenhanced
set ylabel "latency of a quiet client, ms"
set yrange [1:*]
set key right bottom
set logscale y
plot for [at = 1:words(names)] for [column = 3:4] $points index at - 1 using ($1 / 1000):column with linespoints \
    linewidth 2 dashtype column - 2 pointtype 3 + 2 * at pointsize 0.6 linecolor rgb color(at) \
    title word(names, at) . (column == 3 ? " p50" : " p99") noenhanced
unset multiplot
