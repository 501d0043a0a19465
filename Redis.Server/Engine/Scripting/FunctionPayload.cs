using Redis.Server.Engine.Commands;
using Redis.Server.Engine.Formats;
using Redis.Server.Engine.Rdb;

namespace Redis.Server.Engine.Scripting;

/// <summary>
/// The payload of FUNCTION DUMP and FUNCTION RESTORE, byte-compatible with Redis: the libraries in RDB encoding, then
/// the RDB version (2 bytes) and a CRC-64 (8 bytes).
/// </summary>
internal sealed class FunctionPayload : IDisposable
{
    private readonly RdbOutput _output = new(compress: true);

    /// <summary>Builds the payload from the source of each library.</summary>
    public ReadOnlySpan<byte> Write(IEnumerable<byte[]> codes)
    {
        foreach (byte[] code in codes)
        {
            _output.Byte((byte)RdbOpcode.Function2);
            _output.String(code);
        }

        _output.EndPayload();
        return _output.Written;
    }

    /// <summary>
    /// Extracts the source of each library. For a bad payload, returns false and the text of the error reply.
    /// </summary>
    public static bool TryRead(ReadOnlySpan<byte> payload, CommandContext context, out List<byte[]> codes,
        out string error)
    {
        codes = [];
        error = "ERR DUMP payload version or checksum are wrong";
        if (!DumpPayload.IsIntact(payload, context.Options, context.Version))
            return false;
        byte[] bytes = payload[..^RdbFormat.DumpFooterLength].ToArray();
        RdbInput input = new(bytes, bytes.Length) { Charge = context.Budget.Charge };
        error = "ERR given type is not a function";
        try
        {
            while (!input.IsAtEnd)
            {
                if ((RdbOpcode)input.ReadByte() != RdbOpcode.Function2)
                    return false;
                codes.Add(input.ReadString());
            }
        }
        catch (RdbFormatException)
        {
            error = "ERR failed to load functions";
            return false;
        }

        error = "";
        return true;
    }

    public void Dispose() => _output.Dispose();
}
