using NUnit.Framework;

// Most fixtures wait for servers of their own. Those that count time, memory or allocations, or need a port of their
// own, are NonParallelizable: they run after the others, one by one.
[assembly: Parallelizable(ParallelScope.Fixtures)]
[assembly: LevelOfParallelism(3)]
