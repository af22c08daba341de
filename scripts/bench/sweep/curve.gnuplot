# Plots the case `curve` of bench-sweep.py, which defines `names` and `$points`: MB/s, p50 and p99, in one block for each system.
set terminal svg size 720,380 font "sans-serif,13" background "white"
set title "Java producer with default settings, 100 partitions, simulated 2 ms syncs"
set xlabel "load, MB/s"
set ylabel "time to acknowledgment, ms"
set xrange [0:*]
set logscale y
set grid
set key outside right top Left reverse
colors = "#0072b2 #d55e00 #009e73"
plot for [at = 1:words(names)] for [column = 2:3] $points index at - 1 using 1:column with linespoints \
    linewidth 2 dashtype column - 1 pointtype 3 + 2 * at pointsize 0.6 linecolor rgb word(colors, (at - 1) % 3 + 1) \
    title word(names, at) . (column == 2 ? " p50" : " p99") noenhanced
