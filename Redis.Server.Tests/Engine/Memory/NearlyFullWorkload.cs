using System.Runtime.ExceptionServices;
using System.Security.Cryptography;
using System.Text;
using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Entries;
using Redis.Server.Engine.Execution;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Memory;
using Redis.Server.Engine.Scripting;
using Redis.Server.Engine.Values;

namespace Redis.Server.Tests.Engine.Memory;

/// <summary>
/// Applies seeded entries around the memory limits, and hashes each reply with the counted memory after it. It uses
/// nothing of the test harness, so that it also compiles against the engine of a release.
/// </summary>
internal sealed class NearlyFullWorkload : IDisposable
{
    private const string Call = "return redis.pcall(unpack(ARGV))";
    private const int Resolution = 512;

    private readonly CommandContext _context = EngineState.Create();
    private readonly IncrementalHash _hash = IncrementalHash.CreateHash(HashAlgorithmName.SHA256);
    private readonly Random _random = new(97);
    private readonly CommandRunner _runner;
    private long _index;
    private int _refused;

    private NearlyFullWorkload(int version, long heap)
    {
        _runner = new CommandRunner(_context, meter: null, ExceptionDispatchInfo.Throw);
        _context.Version = version;
        _context.Budget.Members.SetMembers([1]);
        Apply([EntryPayload.MemberMemory, .. GroupMemory.Encode(1, heap)]);
    }

    /// <summary>Returns the numbers of entries and of refusals, and the hash.</summary>
    public static string Run(int version, long heap)
    {
        using NearlyFullWorkload workload = new(version, heap);
        workload.FindLimits();
        workload.WriteAtRandom(EvictionScope.None);
        workload.WriteAtRandom(EvictionScope.AllKeys);
        return $"{workload._index} {workload._refused} {Convert.ToHexStringLower(workload._hash.GetCurrentHash(), 0, 8)}";
    }

    public void Dispose()
    {
        Scripts.Of(_context).Dispose();
        _context.Reply.Dispose();
        _hash.Dispose();
    }

    private static byte[] Encode(params string[] words) => Encoding.Latin1.GetBytes(
        $"*{words.Length}\r\n{string.Concat(words.Select(word => $"${word.Length}\r\n{word}\r\n"))}");

    private static byte[] Transaction(params IEnumerable<byte[]> requests) =>
        TransactionPayload.Build([.. requests], []);

    /// <summary>Searches for the largest request of each kind that runs, so that every limit shows in the hash.</summary>
    private void FindLimits()
    {
        foreach (int percent in (int[])[0, 60, 99])
        {
            FillTo(percent);
            Bisect(size => Encode("SETRANGE", "probe", $"{size}", "x"));
            Bisect(size => Encode("SET", "probe", new string('v', size / 3)));
            Bisect(size => Transaction(Encode("SET", "probe", new string('v', size / 3)), Encode("INCR", "count")));
            Bisect(size => Encode("EVAL", Call, "0", "GETRANGE", "filler", "0", $"{size / 4}"));
            Apply(Encode("EVAL", "return #string.rep('x', 2^28)", "0")); // the error names the script's limit
        }
    }

    private void Bisect(Func<int, byte[]> request)
    {
        for (int low = 0, high = (int)_context.Budget.HardLimit; high - low > Resolution;)
        {
            int size = (low + high) / 2;
            (low, high) = Apply(request(size)) ? (size, high) : (low, size);
            Apply(Encode("DEL", "probe"));
        }
    }

    private void FillTo(int percent)
    {
        Apply(Encode("DEL", "filler"));
        long missing = (_context.Budget.MaxMemory / 100 * percent) - _context.Budget.UsedBytes;
        Apply(Encode("SETRANGE", "filler", $"{Math.Max(missing, 0)}", "x"));
    }

    private void WriteAtRandom(EvictionScope eviction)
    {
        Apply(Encode("FLUSHALL"));
        _context.Options = _context.Options with { Eviction = eviction };
        while (_context.Budget.UsedBytes < _context.Budget.MaxMemory / 100 * 97)
            Apply(Encode("SETRANGE", $"page{_index}", "100000", "x"));

        for (int step = 0; step < 500; step++)
        {
            string[] words = NextCommand();
            Apply(_random.Next(4) switch
            {
                0 => Transaction(Enumerable.Range(0, _random.Next(1, 5)).Select(_ => Encode(NextCommand()))),
                1 when words.Length < 1000 => Encode(["EVAL", Call, "0", .. words]),
                _ => Encode(words),
            });
        }
    }

    private string[] NextCommand()
    {
        int key = _random.Next(4), other = _random.Next(4);
        return _random.Next(16) switch
        {
            0 => ["SET", $"text{key}", Text(), "EX", "9000"],
            1 => ["APPEND", $"text{key}", Text()],
            2 => ["SETRANGE", $"text{key}", $"{_random.Next(1 << _random.Next(23))}", "x"],
            3 => ["COPY", $"text{key}", $"text{other}", "REPLACE"],
            4 => ["RPUSH", $"list{key}", .. Elements()],
            5 => ["SADD", $"set{key}", .. Elements()],
            6 => ["HSET", $"hash{key}", .. Elements()],
            7 => ["ZADD", $"ranks{key}", .. Elements()],
            8 => ["PFADD", $"estimate{key}", .. Elements()],
            9 => ["XADD", $"stream{key}", "*", "field", Text()],
            10 => ["HSETEX", $"session{key}", "EX", "9000", "FIELDS", "1", $"{other}", Text()],
            11 => ["SUNIONSTORE", $"set{key}", $"set{key}", $"set{other}"],
            12 => ["DEL", $"list{key}", $"set{key}", $"hash{key}", $"ranks{key}", $"stream{key}"],
            _ => ["DEL", $"text{key}"],
        };

        string Text() => new('t', _random.Next(1 << _random.Next(18)));

        IEnumerable<string> Elements() =>
            Enumerable.Range(_random.Next(100_000), 2 << _random.Next(10)).Select(number => $"{number}");
    }

    /// <summary>Returns whether the entry ran without an error.</summary>
    private bool Apply(byte[] payload)
    {
        int errors = _context.Reply.ErrorCount;
        _context.Reply.Clear();
        _runner.Apply(_runner.Prepare(payload), new EntryPosition(1, ++_index), 1_700_000_000_000 + _index);
        ReadOnlySpan<byte> reply = _context.Reply.Head;
        _hash.AppendData(reply[..Math.Min(reply.Length, 200)]);
        _hash.AppendData(BitConverter.GetBytes(_context.Budget.UsedBytes));
        _refused += _context.Reply.ErrorCount > errors ? 1 : 0;
        return _context.Reply.ErrorCount == errors;
    }
}
