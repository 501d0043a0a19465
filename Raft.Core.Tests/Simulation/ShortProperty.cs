using FsCheck;
using FsCheck.Fluent;

namespace Raft.Core.Tests.Simulation;

/// <summary>The example of Harness/README.md.</summary>
public sealed class ShortProperty
{
    [FsCheck.NUnit.Property(MaxTest = 30)]
    public Property AnySteps_KeepRaftSafeAndLive()
    {
        Gen<string> step = Gen.OneOf(
            from verb in Gen.Elements("isolate", "campaign", "restart", "snapshot", "read")
            from node in Gen.Elements("1", "2", "3", "leader")
            select $"{verb} {node}",
            Gen.Elements("propose leader 3", "heal", "run 20", "run 500"));

        // The run checks Raft's invariants after every event, and progress at the end.
        return Prop.ForAll(step.ToArbitrary().Array(), steps =>
            Schedule.Parse(string.Join('\n', ["cluster seed=1 voters=3", .. steps])).Run().Failure is null);
    }
}
