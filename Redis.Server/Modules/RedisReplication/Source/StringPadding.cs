namespace Redis.Server.Modules.RedisReplication;

/// <summary>Estimates the zeros with which commands such as SETRANGE key 1000000 x extend strings.</summary>
internal sealed class StringPadding
{
    // Shorter padding is ignored at the start of a string, and is not worth a look at the key elsewhere.
    private const int MinLength = 4096;

    private const int MaxTrackedKeys = 16 * 1024;

    // The highest offsets so far, by the key's hash. Forgetting one merely overestimates the padding.
    private readonly Dictionary<ulong, long> _highestOffsets = [];
    private readonly List<Extension> _extensions = [];
    private readonly HashSet<ulong> _movedKeys = [];

    /// <summary>An upper bound, for which a key that no earlier command has padded counts as missing.</summary>
    public long MaxBytes { get; private set; }

    public void BeginBatch()
    {
        MaxBytes = 0;
        _extensions.Clear();
        _movedKeys.Clear();
    }

    public void Inspect(CommandArgs args, int database)
    {
        if (args.Is(0, "setrange"u8) && Numbers.TryParseInteger(args[2], out long byteOffset))
            Count(database, args[1], byteOffset);
        else if (args.Is(0, "setbit"u8) && Numbers.TryParseInteger(args[2], out long bitOffset))
            Count(database, args[1], bitOffset / 8);
        else if (args.Is(0, "bitfield"u8))
            Count(database, args[1], HighestWrittenBit(args) / 8);
        else if (args.Is(0, "rename"u8) || args.Is(0, "renamenx"u8) || args.Is(0, "move"u8))
            OnMoved(HashOf(database, args[1]));
        else if (_highestOffsets.Count > 0)
            ForgetRemovedKeys(args, database);
    }

    /// <summary>Leaves out what the strings already have. Call it on the apply thread, before the batch.</summary>
    public long Measure(Databases databases) => MaxBytes - _extensions.Sum(extension =>
    {
        RedisValue value = databases.Find(extension.Database)?.Peek(extension.Key) ?? default;
        return value.IsString ? Math.Clamp(value.Length, extension.From, extension.To) - extension.From : 0;
    });

    private static ulong HashOf(int database, ReadOnlySpan<byte> key) => SipHash.Hash(key) ^ (ulong)database;

    /// <summary>SET and INCRBY take a type such as u8, and an offset in bits or, after #, in fields.</summary>
    private static long HighestWrittenBit(CommandArgs args)
    {
        long highest = 0;
        for (int i = 2; i + 2 < args.Count; i++)
        {
            if (!args.Is(i, "set"u8) && !args.Is(i, "incrby"u8))
                continue;

            ReadOnlySpan<byte> offset = args[i + 2];
            if (args[i + 1] is [_, .. var digits] && Numbers.TryParseInteger(digits, out long width)
                && Numbers.TryParseInteger(offset.TrimStart((byte)'#'), out long position))
            {
                highest = Math.Max(highest, offset[0] == '#' ? position * width : position);
            }
        }

        return highest;
    }

    private void Count(int database, ReadOnlySpan<byte> key, long byteOffset)
    {
        long length = Math.Min(byteOffset, int.MaxValue);
        ulong hash = HashOf(database, key);
        long known = _highestOffsets.GetValueOrDefault(hash, MinLength);
        if (length <= known)
            return;

        if (_highestOffsets.Count == MaxTrackedKeys)
            _highestOffsets.Clear();

        _highestOffsets[hash] = length;
        MaxBytes += length - known;
        if (length - known > MinLength && !_movedKeys.Contains(hash))
            _extensions.Add(new Extension(database, key.ToArray(), known, length));
    }

    /// <summary>The string keeps its memory under another name, so its length before the batch saves nothing.</summary>
    private void OnMoved(ulong hash)
    {
        _highestOffsets.Remove(hash);
        _movedKeys.Add(hash);
    }

    private void ForgetRemovedKeys(CommandArgs args, int database)
    {
        if (args.Is(0, "del"u8) || args.Is(0, "unlink"u8))
        {
            for (int i = 1; i < args.Count; i++)
                _highestOffsets.Remove(HashOf(database, args[i]));
        }
        else if (args.Is(0, "set"u8))
        {
            _highestOffsets.Remove(HashOf(database, args[1]));
        }
        else if (args.Is(0, "flushall"u8) || args.Is(0, "flushdb"u8) || args.Is(0, "swapdb"u8))
        {
            _highestOffsets.Clear();
        }
    }

    private readonly record struct Extension(int Database, byte[] Key, long From, long To);
}
