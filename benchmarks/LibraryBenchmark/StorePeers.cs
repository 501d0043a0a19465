using System.Text;
using System.Text.Json;
using Raft.Core;
using Raft.Storage;

namespace Benchmarks.LibraryBenchmark;

/// <summary>RaftNode with its defaults, and a state machine that has keys.</summary>
internal abstract class KeyedPeer(IStateMachine<long> machine) : IPeer
{
    /// <summary>The keys that get values of 100 KB, so that the data stays at 20 MB.</summary>
    private const int LargeKeys = 200;

    private RaftNode<long> _node = null!;

    public bool Forwards => true;

    public async Task StartAsync(int[] ports, int self, string directory) =>
        _node = await RaftPeer.StartNodeAsync(ports, self, directory, machine);

    public ValueTask<bool> IsLeaderAsync() => new(RaftPeer.LeadsAll(_node));

    public abstract ValueTask ProposeAsync(byte[] payload);

    public abstract ValueTask ReadAsync();

    public abstract Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload);

    public virtual double MeasureItemBytes() => double.NaN;

    public virtual Task<object> ExecuteAsync(string[] command) =>
        throw new ArgumentException($"Unknown command {command[0]}.");

    protected static string KeyFor(byte[] value) =>
        value.Length > 1000 ? IPeer.Accounts[Random.Shared.Next(LargeKeys)] : IPeer.AnyAccount;

    /// <summary>The keys that a scan reads. Their prefix is their number.</summary>
    protected static IEnumerable<string> ScannedKeys(int count) =>
        Enumerable.Range(0, count).Select(number => $"{count}/{number:000000}");
}

/// <summary>Accounts in a <see cref="RaftStore"/>.</summary>
internal sealed class StorePeer(RaftStore store) : KeyedPeer(store)
{
    private static readonly RaftTable<long> Balances = new("balances");
    private static readonly RaftTable<byte[]> Values = new("values");

    public StorePeer()
        : this(new RaftStore(JsonSerializerOptions.Default))
    {
    }

    public override ValueTask ProposeAsync(byte[] payload) =>
        new(store.RunAsync(tx => tx.Set(Values, KeyFor(payload), payload)));

    public override ValueTask ReadAsync() =>
        new(store.ReadAsync(static tx => tx.GetValueOrDefault(Values, IPeer.AnyAccount)));

    public override async Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload)
    {
        IEnumerable<string> keys = work == Work.Scan ? ScannedKeys(payload.Length) : IPeer.Accounts;
        if (!await store.ReadAsync(tx => tx.ContainsKey(Balances, keys.First())))
            await store.RunAsync(tx => keys.ToList().ForEach(key => tx.Set(Balances, key, BankPeer.Opening)));

        string prefix = $"{payload.Length}/";
        return work switch
        {
            Work.Transfer => () => new(TransferAsync(IPeer.AnyAccount, IPeer.AnyAccount, 1)),
            Work.Increment => () => new(store.RunAsync(static tx => Add(tx, IPeer.Accounts[0], 1))),
            Work.Get => ReadAsync,
            Work.Set => () => ProposeAsync(payload),
            _ => () => new(store.ReadAsync(tx => tx.Scan(Balances, prefix).Sum(item => item.Value))),
        };
    }

    private static long Add(RaftTransaction tx, string account, long amount)
    {
        long balance = tx.GetValueOrDefault(Balances, account) + amount;
        tx.Set(Balances, account, balance >= 0 ? balance : throw new InvalidOperationException("Not covered."));
        return balance;
    }

    private Task<long> TransferAsync(string from, string to, long amount) => store.RunAsync(tx =>
    {
        Add(tx, to, amount);
        return Add(tx, from, -amount);
    });
}

/// <summary>The same accounts in a <see cref="RaftStateMachine{TState, TCommand, TResult}"/>.</summary>
internal sealed class BankPeer(BankPeer.Bank bank) : KeyedPeer(bank)
{
    public const long Opening = 1_000_000;

    public BankPeer()
        : this(new Bank())
    {
    }

    public override ValueTask ProposeAsync(byte[] payload) =>
        new(bank.ProposeAsync(new Transfer(IPeer.AnyAccount, IPeer.AnyAccount, 1)));

    public override ValueTask ReadAsync() => new(bank.ReadAsync(static balances => balances[IPeer.AnyAccount]));

    public override Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload) =>
        Task.FromResult<Func<ValueTask>?>(work switch
        {
            Work.Transfer => () => ProposeAsync(payload),
            Work.Increment => () => new(bank.ProposeAsync(new Transfer(From: null, IPeer.Accounts[0], 1))),
            Work.Get => ReadAsync,
            _ => null,
        });

    internal sealed record Transfer(string? From, string To, long Amount);

    internal sealed class Bank() : RaftStateMachine<Dictionary<string, long>, Transfer, long>(
        IPeer.Accounts.ToDictionary(account => account, _ => Opening), JsonSerializerOptions.Default)
    {
        protected override long Apply(Transfer command)
        {
            if (command.From is { } from)
            {
                long left = State[from] - command.Amount;
                State[from] = left >= 0 ? left : throw new ArgumentException("Not covered.");
            }

            return State[command.To] += command.Amount;
        }
    }
}

/// <summary>A <see cref="RaftDictionary{TValue}"/>, through the API that release 0.14.0 has too.</summary>
internal sealed class DictionaryPeer(RaftDictionary<byte[]> dictionary) : KeyedPeer(dictionary)
{
    public DictionaryPeer()
        : this(new RaftDictionary<byte[]>(JsonSerializerOptions.Default))
    {
    }

    public override ValueTask ProposeAsync(byte[] payload) => new(dictionary.SetAsync(KeyFor(payload), payload));

    public override ValueTask ReadAsync() => new(dictionary.GetAsync(IPeer.AnyAccount));

    public override async Task<Func<ValueTask>?> PrepareAsync(Work work, byte[] payload)
    {
        IEnumerable<string> keys = ScannedKeys(payload.Length);
        if (work == Work.Scan && await dictionary.GetAsync(keys.First()) is null)
            await Task.WhenAll(keys.Select(key => dictionary.SetAsync(key, [1])));

        string prefix = $"{payload.Length}/";
        return work switch
        {
            Work.Get => ReadAsync,
            Work.Set => () => ProposeAsync(payload),
            Work.Scan => () => new(dictionary.ListAsync(prefix)),
            _ => null,
        };
    }

    /// <summary>Applies entries to a dictionary without a node, whose log would be counted too.</summary>
    public override double MeasureItemBytes()
    {
        const int count = 300_000;
        IStateMachine<long> machine = new RaftDictionary<byte[]>();
        long before = GC.GetTotalMemory(forceFullCollection: true);
        for (int index = 1; index <= count; index++)
        {
            byte[] key = Encoding.ASCII.GetBytes(Random.Shared.GetHexString(16));
            byte[] entry = [1, .. BitConverter.GetBytes(-1L), .. BitConverter.GetBytes(16), .. key, .. new byte[40]];
            machine.Apply(new LogEntry(new EntryId(1, index), EntryType.Application, 0, entry));
        }

        long after = GC.GetTotalMemory(forceFullCollection: true);
        GC.KeepAlive(machine);
        return (double)(after - before) / count;
    }
}
