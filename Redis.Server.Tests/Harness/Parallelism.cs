using NUnit.Framework;

// Most fixtures wait for their own servers. Those that measure time, memory or allocations, or need a fixed port, are
// NonParallelizable: they run after the others, one at a time.
[assembly: Parallelizable(ParallelScope.Fixtures)]
[assembly: LevelOfParallelism(3)]
