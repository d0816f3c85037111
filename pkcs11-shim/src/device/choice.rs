//! Chooses each slot's [`Device`], and the identity that the module as a whole reports in `C_GetInfo`.
//!
//! In SoftHSM mode, a slot imitates SoftHSM. Otherwise, it imitates the probed HSM that its configuration
//! specifies (a *twin*), or else AWS's library if the cluster has the `cloudhsm` profile.

use std::sync::{Arc, OnceLock, RwLock};

use cryptoki_sys::{CK_INFO, CK_SLOT_ID, CK_VERSION};
use strongroom_client::ClusterConfig;
use strongroom_model::{Error, Function, Profile, ProfileSettings, Quirk, Result, ReturnCode};

use super::cloudhsm::forecast::Forecaster;
use super::cloudhsm::{self, CloudHsm};
use super::softhsm::{self, SoftHsm};
use super::twin::{self, TwinDevice};
use super::{Device, Plain};
use crate::module::Module;
use crate::slot::Slot;
use crate::sync::{read, write};
use crate::{slot, state, token_directory};

/// The major and minor version of PKCS#11 that the module implements if it imitates no older device.
const NATIVE_CRYPTOKI_VERSION: (u8, u8) = (3, 2);

/// The device of a slot, and the twin that the device may be built from.
///
/// The device changes only with the cluster's profile: when the client first reaches a remote cluster, or
/// when another cluster replaces the slot's cluster. An open session keeps the device that it started with.
#[derive(Default)]
pub(crate) struct DeviceChoice {
    twin: OnceLock<Arc<TwinDevice>>,
    /// The cached device, with the profile for which it was chosen.
    chosen: RwLock<Option<(ProfileSettings, Arc<dyn Device>)>>,
    /// Predicts CloudHSM's results for recorded calls.
    pub(super) forecaster: Forecaster,
}

impl DeviceChoice {
    /// Loads the twin that a cluster's configuration specifies, if any. Call this before creating the slot's
    /// client.
    ///
    /// # Errors
    ///
    /// `CKR_GENERAL_ERROR` if the twin can't be loaded.
    pub(crate) fn configure(&self, cluster: &ClusterConfig) -> Result<()> {
        if let Some(twin) = TwinDevice::load(cluster)? {
            let _fork_guard = state::block_forks();
            self.twin.get_or_init(|| Arc::new(twin));
            *write(&self.chosen) = None;
        }
        Ok(())
    }

    /// Copies the twin for a forked child. The child chooses its device again.
    pub(crate) fn for_forked_child(&self) -> Self {
        let twin = self.twin.get().map(|twin| OnceLock::from(Arc::new(twin.for_forked_child())));
        Self { twin: twin.unwrap_or_default(), ..Self::default() }
    }

    pub(super) fn twin(&self) -> Option<&Arc<TwinDevice>> {
        self.twin.get()
    }
}

impl Slot {
    /// Returns the device that the slot imitates. If the cluster's profile has changed, creates a new device,
    /// and applies the profile's rule for object handles.
    pub(crate) fn device(&self) -> Arc<dyn Device> {
        let settings = self.profile_settings();
        if let Some((chosen_for, device)) = &*read(&self.device_choice.chosen)
            && *chosen_for == settings
        {
            return device.clone();
        }

        let mut chosen = write(&self.device_choice.chosen);
        let device = self.create_device(settings);
        self.rotation.set_per_process(settings.has(Quirk::PerProcessHandles));
        *chosen = Some((settings, device.clone()));
        device
    }

    fn create_device(&self, settings: ProfileSettings) -> Arc<dyn Device> {
        let twin = self.device_choice.twin().cloned();
        // Only slots in SoftHSM mode have a directory.
        if let Some(directory) = &self.directory {
            return Arc::new(SoftHsm { directory: directory.clone(), twin });
        }

        match twin {
            Some(twin) => twin,
            None if settings.profile == Profile::CloudHsm => Arc::new(CloudHsm { settings }),
            None => Arc::new(Plain),
        }
    }
}

/// Returns the result of `C_GetInfo`.
pub(crate) fn library_info() -> CK_INFO {
    let (major, minor) = cryptoki_version();
    let cryptoki = CK_VERSION { major, minor };

    if cloudhsm::identity::applies_to_module() {
        cloudhsm::identity::library_info()
    } else if token_directory::is_enabled() {
        softhsm::identity::library_info(cryptoki)
    } else {
        slot::info::library_info(cryptoki)
    }
}

/// Returns the major and minor version of PKCS#11 that the module claims to implement.
pub(crate) fn cryptoki_version() -> (u8, u8) {
    if cloudhsm::identity::applies_to_module() {
        return cloudhsm::identity::CRYPTOKI_VERSION;
    }
    twin::cryptoki_version().unwrap_or(NATIVE_CRYPTOKI_VERSION)
}

/// Returns whether a function must work even on a device that imitates PKCS#11 2.x, which doesn't have it.
///
/// An application chooses its interface before `C_Initialize`, when the module may not know its devices yet.
/// So it may receive a version 3 interface, with which Java's SunPKCS11 relies on `C_SessionCancel`. The real
/// device would offer only version 2.40, and SunPKCS11 would then cancel operations in another way.
pub(crate) fn is_required_by_version_3(function: Function) -> bool {
    function == Function::C_SessionCancel
}

/// Returns the error for a slot ID that doesn't exist, with a hint on how the slots are numbered.
pub(crate) fn unknown_slot(module: &Module, id: CK_SLOT_ID) -> Error {
    let code = ReturnCode::SLOT_ID_INVALID;
    if token_directory::is_enabled() {
        return Error::new(code, format!("there is no slot {id}; `softhsm2-util --show-slots` lists them"));
    }

    // A slot's ID differs from its index if the slot imitates CloudHSM's IDs.
    if let Some(slot) = module.slots().iter().find(|slot| slot.id() != slot.index() as u64) {
        let message = format!("there is no slot {id}: CloudHSM's IDs have 64 bits, such as {:#x}", slot.id());
        return Quirk::VendorSlotIds.refusal(code, message);
    }

    Error::new(
        code,
        format!("there is no slot {id}; slots are numbered from 0 in the order of the configuration"),
    )
}
