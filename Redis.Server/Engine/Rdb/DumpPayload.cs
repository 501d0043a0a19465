using System.Buffers.Binary;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Values;

namespace Redis.Server.Engine.Rdb;

/// <summary>
/// The payload of DUMP and RESTORE, byte for byte as in Redis: type, value, RDB version (2 bytes), CRC-64 (8 bytes).
/// </summary>
internal sealed class DumpPayload : IDisposable
{
    private readonly RdbOutput _output = new(compress: true);
    private readonly RdbValueWriter _writer = new(new RdbDialect(IsDump: true, HasFieldExpiries: true));

    /// <summary>The payload of a value, valid until the next call.</summary>
    public ReadOnlySpan<byte> Write(in RedisValue value)
    {
        _output.Clear();
        _output.Byte((byte)_writer.TypeOf(value));
        _writer.Write(value, _output);
        _output.EndPayload();
        return _output.Written;
    }

    /// <summary>A copy of an intact payload with this server's RDB version, valid until the next call.</summary>
    public ReadOnlySpan<byte> WithOwnVersion(ReadOnlySpan<byte> payload)
    {
        _output.Clear();
        _output.Raw(payload[..^RdbFormat.DumpFooterLength]);
        _output.EndPayload();
        return _output.Written;
    }

    /// <summary>
    /// Whether a payload has a valid checksum and an RDB version that all members accept. A new RDB version changes no
    /// existing encoding, so from <see cref="GroupVersion.FuturePayloads"/> on only the value's type must be known.
    /// </summary>
    public static bool IsIntact(ReadOnlySpan<byte> payload, DataOptions options, int groupVersion)
    {
        if (payload.Length < RdbFormat.DumpFooterLength)
            return false;
        ulong checksum = BinaryPrimitives.ReadUInt64LittleEndian(payload[^8..]);
        int version = VersionOf(payload);
        bool isAccepted = groupVersion >= GroupVersion.FuturePayloads || version <= RdbFormat.NewestCommonPayloadVersion
            || (groupVersion >= GroupVersion.NewerPayloads && RdbFormat.IsKnown(version, groupVersion));
        return isAccepted && (options.IgnoresChecksums || checksum == RdbFormat.ChecksumOf(payload[..^8]));
    }

    /// <summary>
    /// Reads the value of a payload that passed <see cref="IsIntact"/>. Returns false if it is corrupt or an empty
    /// collection.
    /// </summary>
    public static bool TryRead(
        ReadOnlySpan<byte> payload, DataOptions options, out RedisValue value,
        int groupVersion = GroupVersion.Newest) =>
        TryRead(payload, options, groupVersion, out value, out _);

    /// <summary>
    /// Reads the value of an intact payload. If the value has a type that Redis 8.8 or later added and this server
    /// lacks, returns false and sets <paramref name="unsupported"/> to the reason. <paramref name="charge"/> becomes
    /// <see cref="RdbInput.Charge"/>.
    /// </summary>
    public static bool TryRead(
        ReadOnlySpan<byte> payload, DataOptions options, int groupVersion, out RedisValue value,
        out string? unsupported, Action<long>? charge = null)
    {
        unsupported = null;
        byte[] bytes = payload[..^RdbFormat.DumpFooterLength].ToArray();
        RdbInput input = new(bytes, bytes.Length) { Charge = charge };
        value = default;
        try
        {
            RdbValueReader reader = new(options)
            {
                Origin = RdbOrigin.Client,
                Version = VersionOf(payload),
                GroupVersion = groupVersion
            };
            value = reader.Read(input, (RdbType)input.ReadByte());
            return !value.IsNone && input.IsAtEnd;
        }
        catch (RdbFormatException exception)
        {
            // A script can store the error, so the reason is given only once all members give it.
            if (exception is RdbUnsupportedException && (RdbType)bytes[0] >= RdbType.Array
                && groupVersion >= GroupVersion.Redis88Details)
            {
                unsupported = exception.Message;
            }

            return false;
        }
    }

    public void Dispose() => _output.Dispose();

    private static int VersionOf(ReadOnlySpan<byte> payload) =>
        BinaryPrimitives.ReadUInt16LittleEndian(payload[^RdbFormat.DumpFooterLength..]);
}
