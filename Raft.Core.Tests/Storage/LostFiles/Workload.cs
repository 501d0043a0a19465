using System.Text.Json;
using Raft.Storage;
using Machine = Raft.Core.Tests.Harness.SimulatedRaftNode<long>;

namespace Raft.Core.Tests.Storage.LostFiles;

internal enum MachineKind
{
    Bytes,
    Database,
    Typed,
    Dictionary,
}

/// <summary>The same calls for each kind of state machine. All of them count their writes.</summary>
internal static class Workload
{
    private const string Invalid = "invalid", Later = "later";

    private static readonly string Padding = new('x', 300);

    public static IStateMachine<long> Create(MachineKind kind, StoredCount database) => kind switch
    {
        MachineKind.Bytes => new Counter(),
        MachineKind.Database => new DurableCounter(database),
        MachineKind.Typed => new TypedCounter(),
        _ => new RaftDictionary<string>(),
    };

    /// <summary>A write with a number that has been used before is a retry, and changes nothing.</summary>
    public static void Write(Machine machine, long number)
    {
        Guid token = new((int)number, 0, 0, new byte[8]);
        machine.Call(node => machine.StateMachine switch
        {
            TypedCounter typed => typed.ProposeAsync(Padding, token),
            RaftDictionary<string> map => map.SetAsync($"key-{number}", Padding),
            _ => node.ProposeAsync(new byte[Padding.Length], token),
        });
    }

    public static bool IsInvalidCommandRefused(Machine machine)
    {
        if (machine.StateMachine is RaftDictionary<string> map)
            return machine.Call(_ => map.TrySetAsync("absent", "", 1)) is null;

        try
        {
            machine.Call(node => machine.StateMachine is TypedCounter typed
                ? typed.ProposeAsync(Invalid) : node.ProposeAsync(new byte[1]));
            return false;
        }
        catch (ArgumentException)
        {
            return true;
        }
    }

    /// <summary>Sets a timer that counts as a write when it fires; false if the state machine has no timers.</summary>
    public static bool TrySetTimer(Machine machine)
    {
        if (machine.StateMachine is not TypedCounter typed)
            return false;

        machine.Call(_ => typed.ProposeAsync(Later));
        return true;
    }

    public static long CountAt(Machine machine) => machine.StateMachine switch
    {
        TypedCounter typed => machine.Call(_ => typed.ReadAsync(count => count)),
        RaftDictionary<string> map => machine.Call(_ => map.ListAsync("")).Count,
        _ => machine.Read(() => ((Counter)machine.StateMachine).Count),
    };

    private sealed class TypedCounter() : RaftStateMachine<long, string, long>(0, JsonSerializerOptions.Default)
    {
        protected override long Apply(string command)
        {
            if (command == Invalid)
                throw new ArgumentException(Invalid);

            if (command != Later)
                return ++State;

            SetTimer(Later, TimeSpan.FromMilliseconds(100), "");
            return State;
        }
    }
}
