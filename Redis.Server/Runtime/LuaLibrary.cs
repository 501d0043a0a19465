using System.Reflection;
using System.Runtime.InteropServices;
using Microsoft.Win32.SafeHandles;
using Redis.Server.Engine.Scripting.Lua;

namespace Redis.Server.Runtime;

/// <summary>
/// Loads the native Lua library from an embedded resource when the server is published as a single file. The library is
/// loaded when the first script runs. The .NET runtime could extract the library itself, but that slows startup and
/// needs a writable home directory, which service accounts lack.
/// </summary>
internal static partial class LuaLibrary
{
    /// <summary>The project file embeds the library under this name when it publishes a single file.</summary>
    private const string ResourceName = "lua54.native";

    private const string FolderPrefix = "redis-raft-lua-";

    /// <summary>LoadLibrary appends ".dll" to a name without an extension.</summary>
    private const string WindowsFileName = LuaApi.Library + ".dll";

    private static readonly Lock Gate = new();
    private static nint _loaded;

    /// <summary>Call before the first script runs. Does nothing if the library is not embedded.</summary>
    public static void UseEmbedded()
    {
        Assembly program = typeof(LuaLibrary).Assembly;
        if (program.GetManifestResourceInfo(ResourceName) is not null)
        {
            NativeLibrary.SetDllImportResolver(
                typeof(LuaApi).Assembly, (name, _, _) => name == LuaApi.Library ? Load(program) : 0);
        }
    }

    private static nint Load(Assembly program)
    {
        // The runtime asks again for each function that it binds.
        lock (Gate)
        {
            if (_loaded == 0)
            {
                using Stream library = program.GetManifestResourceStream(ResourceName)!;
                _loaded = OperatingSystem.IsLinux() ? LoadFromMemory(library) : LoadFromFile(library);
            }

            return _loaded;
        }
    }

    /// <summary>
    /// Loads the library from an anonymous file (memfd), which needs no writable directory and leaves nothing on disk.
    /// </summary>
    private static nint LoadFromMemory(Stream library)
    {
        const uint closeOnExec = 1;
        int descriptor = MemoryFile(LuaApi.Library, closeOnExec);
        if (descriptor < 0)
            return LoadFromFile(library);

        using SafeFileHandle handle = new(descriptor, ownsHandle: true);
        using FileStream memory = new(handle, FileAccess.Write, bufferSize: 0);
        library.CopyTo(memory);
        return NativeLibrary.Load($"/proc/self/fd/{descriptor}");
    }

    private static nint LoadFromFile(Stream library)
    {
        string directory = Directory.CreateTempSubdirectory(FolderPrefix).FullName; // private to this user
        string path = Path.Combine(directory, OperatingSystem.IsWindows() ? WindowsFileName : LuaApi.Library);
        using (FileStream file = File.Create(path))
            library.CopyTo(file);

        nint loaded = NativeLibrary.Load(path);
        if (OperatingSystem.IsWindows())
            RemoveUnusedCopies();
        else
            Directory.Delete(directory, recursive: true); // the library stays mapped after its file is deleted

        return loaded;
    }

    /// <summary>
    /// Deletes the library files of earlier processes. Windows locks a loaded library, so a process cannot delete its
    /// own copy. Recent copies are kept, because another process may be about to load one.
    /// </summary>
    private static void RemoveUnusedCopies()
    {
        foreach (DirectoryInfo folder in new DirectoryInfo(Path.GetTempPath()).GetDirectories($"{FolderPrefix}*"))
        {
            try
            {
                if (Platform.UtcNow.UtcDateTime - folder.LastWriteTimeUtc > TimeSpan.FromHours(1))
                {
                    File.Delete(Path.Combine(folder.FullName, WindowsFileName));
                    folder.Delete();
                }
            }
            catch (Exception exception) when (exception is IOException or UnauthorizedAccessException)
            {
                // The copy is still in use, or belongs to another user.
            }
        }
    }

    [LibraryImport("libc", EntryPoint = "memfd_create", StringMarshalling = StringMarshalling.Utf8)]
    private static partial int MemoryFile(string name, uint flags);
}
