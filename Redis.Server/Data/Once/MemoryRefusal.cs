using System.Globalization;
using System.Text;

namespace Redis.Server.Data;

/// <summary>
/// The OOM error. It names stored answers where they matter, because deleting keys does not free them. The figure is
/// this node's own, so the error must not be stored or given to a script.
/// </summary>
internal static class MemoryRefusal
{
    private const int NegligibleBytes = 64 * 1024;

    private static readonly byte[] Plain = [(byte)'-', .. Errors.OutOfMemory, .. "\r\n"u8];

    /// <summary>The complete reply. Any thread.</summary>
    public static byte[] Of(Databases databases)
    {
        long answers = databases.Answers.MemoryBytes;
        if (answers <= Math.Max(NegligibleBytes, databases.UsedMemory / 10))
            return Plain;

        string advice = string.Create(CultureInfo.InvariantCulture,
            $" Stored answers of RAFT.ONCE take {answers} bytes: a shorter once-retention frees them.\r\n");
        return [(byte)'-', .. Errors.OutOfMemory, .. Encoding.ASCII.GetBytes(advice)];
    }
}
