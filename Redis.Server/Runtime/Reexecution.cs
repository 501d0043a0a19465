using System.Runtime.InteropServices;

namespace Redis.Server.Runtime;

/// <summary>
/// Replaces the program in this process by a new run of itself. That is the only way to get rid of a thread that hangs,
/// and it keeps the process id, so it works with any supervisor or none.
/// </summary>
internal static partial class Reexecution
{
    public static bool IsSupported => ProcessArguments.Original.Length > 0;

    /// <summary>Returns only if it has failed. To the node's files, it is the same as being killed.</summary>
    /// <param name="variables">Additions to the environment.</param>
    public static unsafe void Run(params ReadOnlySpan<(string Name, string Value)> variables)
    {
        // The runtime keeps a copy of the environment, which a new program would not get.
        foreach ((string name, string value) in variables)
            _ = SetVariable(name, value, overwrites: 1);

        byte[] texts = ProcessArguments.Original;
        fixed (byte* first = texts)
        {
            List<nint> arguments = [];
            for (int start = 0; start < texts.Length; start = Array.IndexOf(texts, (byte)0, start) + 1)
                arguments.Add((nint)(first + start));

            _ = Execute(Environment.ProcessPath!, [.. arguments, 0]);
        }
    }

    [LibraryImport("libc", EntryPoint = "execv", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int Execute(string path, nint[] arguments);

    [LibraryImport("libc", EntryPoint = "setenv", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int SetVariable(string name, string value, int overwrites);
}
