using System.Globalization;

namespace Raft.Core.Tests.Harness.Machines;

/// <summary>The ways in which a machine can run, but slowly.</summary>
internal static class Limps
{
    /// <summary>
    /// Begins a fault: <c>pauses STOPPED RUNNING</c> or <c>delay ROUND-TRIP</c> in milliseconds, <c>loss PERCENT</c>,
    /// or <c>narrow KBIT-PER-SECOND</c>. It affects all links of the machine, in both directions.
    /// </summary>
    public static void Limp(this SimulatedWorld world, SimulatedMachine machine, string fault)
    {
        string[] words = fault.Split(' ');
        int[] numbers = [.. words[1..].Select(word => int.Parse(word, CultureInfo.InvariantCulture))];
        int[] others = [.. world.Machines.Select(other => other.Id).Where(id => id != machine.Id)];
        switch (words[0])
        {
            case "pauses":
                machine.LimitProcessor(TimeSpan.FromMilliseconds(numbers[0]), TimeSpan.FromMilliseconds(numbers[1]));
                break;
            case "delay":
                Array.ForEach(others, other => world.SetDistance(machine.Id, other, numbers[0]));
                break;
            case "loss":
                Array.ForEach(others, other => world.Network.Lose(machine.Id, other, numbers[0]));
                Array.ForEach(others, other => world.Network.Lose(other, machine.Id, numbers[0]));
                break;
            case "narrow":
                world.Network.Narrow(machine.Id, numbers[0] * 1000 / 8);
                break;
            default:
                throw new ArgumentException($"There is no fault '{fault}'.", nameof(fault));
        }
    }

    /// <summary>Ends the faults of all machines.</summary>
    public static void EndLimps(this SimulatedWorld world)
    {
        world.Network.Heal();
        foreach (SimulatedMachine machine in world.Machines)
            machine.FreeProcessor();
    }

    /// <summary>Adds milliseconds to the round trip between two machines.</summary>
    public static void SetDistance(this SimulatedWorld world, int one, int other, int roundTrip)
    {
        world.Network.Delay(one, other, TimeSpan.FromMilliseconds(roundTrip / 2.0));
        world.Network.Delay(other, one, TimeSpan.FromMilliseconds(roundTrip / 2.0));
    }
}

/// <summary>Sends every machine reads and writes in turn, on schedule, however late the answers are.</summary>
internal sealed class OpenLoad
{
    private readonly SimulatedWorld _world;
    private readonly Action<SimulatedMachine, bool, Action<bool>> _send;
    private readonly List<(int Machine, TimeSpan At, TimeSpan Took)> _requests = [];

    /// <param name="world">The machines.</param>
    /// <param name="perSecond">The requests for each machine.</param>
    /// <param name="send">Begins a write (true) or a read at a machine, and later reports whether it succeeded.</param>
    public OpenLoad(SimulatedWorld world, double perSecond, Action<SimulatedMachine, bool, Action<bool>> send)
    {
        (_world, _send, PerSecond) = (world, send, perSecond);
        foreach (SimulatedMachine machine in world.Machines)
            Schedule(machine, isWrite: true);
    }

    public double PerSecond { get; set; }

    /// <summary>The machines that get no new requests.</summary>
    public HashSet<int> Spared { get; } = [];

    public int SentWrites { get; private set; }

    public int AcknowledgedWrites { get; private set; }

    public void Stop() => Spared.UnionWith(_world.Machines.Select(machine => machine.Id));

    /// <summary>
    /// Lets time pass, and returns for each machine the longest wait of the requests that it got meanwhile. One that
    /// fails, or has no answer a second later, waits for ever.
    /// </summary>
    public Dictionary<int, TimeSpan> LongestWaits(TimeSpan time)
    {
        TimeSpan began = _world.Now;
        _world.RunFor(time + TimeSpan.FromSeconds(1));
        return _requests.Where(one => one.At >= began && one.At < began + time).GroupBy(one => one.Machine)
            .ToDictionary(group => group.Key, group => group.Max(one => one.Took));
    }

    /// <summary>How many requests at a machine have failed, or have no answer after two seconds.</summary>
    public int FailuresAt(int machine) => _requests.Count(one => one.Machine == machine
        && one.Took == TimeSpan.MaxValue && _world.Now - one.At > TimeSpan.FromSeconds(2));

    private void Schedule(SimulatedMachine machine, bool isWrite) =>
        _world.Scheduler.After(TimeSpan.FromSeconds((0.5 + _world.Random.NextDouble()) / PerSecond), null, () =>
        {
            if (machine.IsUp && !Spared.Contains(machine.Id))
                Send(machine, isWrite);

            Schedule(machine, !isWrite);
        });

    private void Send(SimulatedMachine machine, bool isWrite)
    {
        (int number, TimeSpan at) = (_requests.Count, _world.Now);
        _requests.Add((machine.Id, at, TimeSpan.MaxValue));
        SentWrites += isWrite ? 1 : 0;
        _send(machine, isWrite, hasSucceeded =>
        {
            _requests[number] = (machine.Id, at, hasSucceeded ? _world.Now - at : TimeSpan.MaxValue);
            AcknowledgedWrites += hasSucceeded && isWrite ? 1 : 0;
        });
    }
}
