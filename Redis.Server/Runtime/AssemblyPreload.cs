using System.Diagnostics.CodeAnalysis;
using System.Reflection;
using System.Runtime.CompilerServices;

namespace Redis.Server.Runtime;

/// <summary>
/// Keeps a running node working when its executable is replaced. The runtime loads each assembly of a single-file
/// program on first use, from the file's path and a fixed offset. After a replacement, it would read the wrong bytes.
/// An assembly that is loaded stays mapped to the old file. So at startup the node loads every assembly that it could
/// need, unless it is short of descriptors or memory: each assembly takes two descriptors, and some pages.
/// </summary>
internal static class AssemblyPreload
{
    // The runtime loads this one by name, for the text of an exception.
    private const string StackTraces = "System.Diagnostics.StackTrace";

    // This one is skipped. Only the library's hosting support uses it, to validate options, and it would pull in the
    // XML and HTTP assemblies.
    private const string Unused = "System.ComponentModel.Annotations";

    private const long MinOpenFiles = 1024;
    private const long MinMemory = 128 << 20;

    [UnconditionalSuppressMessage("SingleFile", "IL3000", Justification = "An empty location marks a single file.")]
    [UnconditionalSuppressMessage("Trimming", "IL2026", Justification = "What was trimmed away is never needed.")]
    public static void Run()
    {
        Assembly program = typeof(AssemblyPreload).Assembly;
        if (!RuntimeFeature.IsDynamicCodeSupported || program.Location.Length > 0)
            return; // this is a native build, or its assemblies are separate files

        if (OpenFiles.RaiseLimit() < MinOpenFiles || NodeHeap.OfProcess.Bytes < MinMemory)
            return;

        HashSet<string?> seen = [Unused];
        Stack<AssemblyName> pending = new([program.GetName(), new AssemblyName(StackTraces)]);
        while (pending.TryPop(out AssemblyName? name))
        {
            try
            {
                if (seen.Add(name.Name))
                    Array.ForEach(Assembly.Load(name).GetReferencedAssemblies(), pending.Push);
            }
            catch (FileNotFoundException)
            {
                // The framework's facades refer to assemblies that it does not include.
            }
        }
    }
}
