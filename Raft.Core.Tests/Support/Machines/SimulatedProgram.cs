using Raft.Storage;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>A machine without a node, for the direct test of a class that takes its time from the platform.</summary>
internal sealed class SimulatedProgram : SimulatedWorld
{
    private readonly Machine _machine;

    private SimulatedProgram()
        : base(new WorldSettings { ThreadLatency = TimeSpan.Zero }) => _machine = new Machine(this);

    public override IEnumerable<SimulatedMachine> Machines => [_machine];

    /// <summary>Runs a test as a thread of that machine. Time passes in <see cref="Platform.Sleep(int)"/>.</summary>
    public static void Run(Action<SimulatedMachine> test)
    {
        using SimulatedProgram world = new();
        bool hasEnded = false;
        world._machine.Start();
        world._machine.Post(() =>
        {
            test(world._machine);
            hasEnded = true;
        });
        world.RunUntil(() => hasEnded, TimeSpan.FromHours(1));
    }

    /// <inheritdoc cref="Run(Action{SimulatedMachine})"/>
    public static void Run(Action test) => Run(_ => test());

    private sealed class Machine(SimulatedWorld world) : SimulatedMachine(world, 1)
    {
        public override ReplicaFiles? OpenFiles => null;

        protected override void Launch(SimulatedProcess process)
        {
        }

        protected override void CleanUp(SimulatedProcess process, CrashKind kind)
        {
        }
    }
}
